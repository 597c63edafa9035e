package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/prometheus/common/expfmt"
	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/kafkaerr"
	"chronik/internal/client/probe"
)

const probeLong = "Write a record through each node and read it back. Run it where the clients are. The exit code " +
	"is 1 if a node fails. It creates the small topic `" + api.ProbeTopic + "`.\n\n" +
	"With `--listen`, it does so each second until it is stopped, and serves metrics for Prometheus. It then tells " +
	"the cluster about a node that it does not reach. If a second witness agrees, that node gives up its leaderships."

// Probe returns the command 'chronik probe'.
func Probe() *cobra.Command {
	var b connect.Bootstrap
	var l ui.Listing
	var listen string
	var timeout time.Duration
	c := &cobra.Command{
		Use: "probe", Short: "write and read through each node, once or as a service with metrics", Long: probeLong,
		Args: cobra.NoArgs,
		PreRunE: func(c *cobra.Command, _ []string) error {
			_, _, badAddress := net.SplitHostPort(listen)
			switch {
			case timeout < time.Second || timeout > time.Minute:
				return fmt.Errorf("--timeout %v: want 1s to 1m", timeout)
			case c.Flag("listen").Changed && badAddress != nil:
				return fmt.Errorf("--listen %q: want host:port or :port", listen)
			case listen != "" && l.AsJSON():
				return errors.New("--json is for a single run: with --listen, the results are at /metrics")
			}
			return nil
		},
		RunE: func(c *cobra.Command, _ []string) error {
			p, err := newProbe(c, &b, timeout)
			switch {
			case err != nil:
				return err
			case listen != "":
				return serveProbe(c, p, listen)
			}
			return probeOnce(c, p, &l)
		},
	}
	b.Register(c)
	l.Register(c)
	c.Flags().StringVar(&listen, "listen", "", "run as a service, with /metrics at this address, host:port")
	ui.DurationVar(c.Flags(), &timeout, "timeout", probe.DefaultTimeout, "how long a node may take for each step")
	return c
}

func newProbe(c *cobra.Command, b *connect.Bootstrap, timeout time.Duration) (*probe.Probe, error) {
	seeds, opts, err := b.Options(c.Context())
	if err != nil {
		return nil, err
	}
	cl, err := b.Client(c.Context()) // it explains a wrong address, certificate or login
	if err != nil {
		return nil, err
	}
	cl.Close()
	p := probe.New(probe.Options{
		Seeds: seeds, Kafka: opts, Timeout: timeout, Outline: b.Outline, Complain: connect.Ask[api.ComplaintReceipt],
		Log: slog.New(slog.NewTextHandler(c.ErrOrStderr(), nil)),
	})
	return p, p.Prepare(c.Context())
}

// probed is the JSON of a single run.
type probed struct {
	OK    bool           `json:"ok"`
	Error string         `json:"error,omitempty"`
	Nodes []probe.Result `json:"nodes"`
}

func probeOnce(c *cobra.Command, p *probe.Probe, l *ui.Listing) error {
	results, topicErr := p.Once(c.Context())
	if err := c.Context().Err(); err != nil {
		return err
	}
	err := probeVerdict(c.Context(), results, topicErr)
	out := probed{OK: err == nil, Nodes: results}
	if err != nil {
		out.Error = kafkaerr.Text(err)
	}
	var rows [][]string
	for _, r := range results {
		rows = append(rows, []string{
			fmt.Sprint(r.Node), r.Address, r.State, stepTime(r.ReachSeconds), stepTime(r.WriteSeconds),
			stepTime(r.ReadSeconds), ui.OrDash(r.Error),
		})
	}
	header := []string{"NODE", "ADDRESS", "STATE", "REACH", "WRITE", "READ", "ERROR"}
	return cmp.Or(l.Print(c.OutOrStdout(), out, header, rows), err)
}

func stepTime(seconds *float64) string {
	if seconds == nil {
		return "-"
	}
	return fmt.Sprintf("%.1f ms", *seconds*1000)
}

// probeVerdict returns the error of a single run.
func probeVerdict(ctx context.Context, results []probe.Result, topicErr error) error {
	const topicRights = "--topic " + api.ProbeTopic + " --operation All"
	failed := slices.DeleteFunc(slices.Clone(results), func(r probe.Result) bool { return r.Err == nil })
	switch {
	case topicErr != nil:
		ofCluster := errors.Is(topicErr, kerr.ClusterAuthorizationFailed)
		rights := ui.Either(ofCluster, "--cluster --operation Alter", topicRights)
		return connect.WithGrant(ctx, fmt.Errorf("the probe cannot give each node a partition: %w", topicErr), rights)
	case len(failed) > 0:
		err := api.Errorf(failed[0].Err, "the probe has failed at %d of %s", len(failed),
			ui.Counted(len(results), "node"))
		return connect.WithGrant(ctx, err, topicRights)
	case !slices.ContainsFunc(results, func(r probe.Result) bool { return r.State == probe.OK }):
		return hint.With(errors.New("no node has taken a write"), "'chronik health' shows the state of the cluster")
	}
	return nil
}

func serveProbe(c *cobra.Command, p *probe.Probe, addr string) error {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return hint.With(fmt.Errorf("--listen: %w", err), "choose a free port at an address of this machine")
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, _ *http.Request) {
		families, err := p.Metrics().Gather()
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		w.Header().Set("Content-Type", string(expfmt.NewFormat(expfmt.TypeTextPlain)))
		for _, f := range families {
			_, _ = expfmt.MetricFamilyToText(w, f) // an error means that the client is gone
		}
	})
	server := &http.Server{Handler: mux, ReadTimeout: time.Minute, WriteTimeout: time.Minute}
	fmt.Fprintf(c.OutOrStdout(), "probing each second; the metrics are at http://%s/metrics\n", l.Addr())
	ctx, cancel := context.WithCancel(c.Context())
	defer cancel()
	ended := make(chan error, 1)
	go func() {
		ended <- server.Serve(l)
		cancel()
	}()
	p.Run(ctx)
	_ = server.Close() // Serve has the error that matters
	if err := <-ended; !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("the metrics are no longer served: %w", err)
	}
	return nil
}
