package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/base/codec"
	"chronik/internal/base/config"
	"chronik/internal/base/hint"
	"chronik/internal/base/task"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
)

const mayStopLong = "Print whether these nodes may stop together now. The exit code is 1 if a partition would lose " +
	"its majority, fall below its `min.insync.replicas` or depend on a degraded node, or if that is unknown.\n\n" +
	"Replicas count as missing if they lag or are corrupt, or if their node is down, rejoining, stalled or full. " +
	"The remaining replicas must reach each other. A replica that backfills old records counts, but a complete one " +
	"must stay online.\n\n" +
	"A running node also tries the steps of its next start, with its files as they are now and with new connections " +
	"to its peers. It may not stop if it would not return.\n\n" +
	"Without `--admin` and `--self`, the command also connects to the Kafka address of each node. A node that it " +
	"reaches may not stop while another one runs, but is unreachable. In each form, no other node may stop while one " +
	"fails the address check of its readiness probe.\n\n" +
	"A node that may stop must return with its disk. Before you wipe or replace a disk, ask with `--destroy`: then a " +
	"majority of each partition must have all records on other nodes, no loss of writes may be noted, and the " +
	"node must not found a cluster by itself. One of two replicas may go if the other one and the " +
	"witness are in sync.\n\n" +
	"The command changes nothing and reserves nothing, except with `--stopping`. That is for a hook after which the " +
	"node is stopped in any case, such as a pod's preStop hook. It asks only the node on this machine, through the " +
	"socket in its data directory. Nodes with such hooks take turns, unless all nodes of the cluster are being stopped."

// errNoDestroyCheck refuses the yes of an older node, after which a script could wipe the last copy of records.
var errNoDestroyCheck = hint.With(errors.New("it is not known whether the disks may be destroyed: the node that "+
	"answered runs a release before 0.10"), "finish the upgrade first")

// mayStop has the flags of the command.
type mayStop struct {
	target  target
	control connect.Control
	listing ui.Listing
	req     adminapi.CheckStop
	zones   []string
	wait    time.Duration

	self, stopping bool

	// cluster is nil until a node has answered.
	cluster *api.Cluster
}

func newMayStop() *cobra.Command {
	var m mayStop
	c := &cobra.Command{
		Use: "may-stop [NODE...]", Short: "check that nodes may stop, as in a rolling restart; exit code 1 if not",
		Long: mayStopLong, Args: cobra.ArbitraryArgs, RunE: m.run,
	}
	m.target.register(c)
	m.control.Register(c)
	m.listing.Register(c)

	c.Flags().BoolVar(&m.self, "self", false, "ask for the node in CHRONIK_NODE_ID, as in its container")
	c.Flags().BoolVar(&m.stopping, "stopping", false,
		"only for a stop hook: announce that the node in --data-dir is stopped when this command ends")
	c.Flags().StringArrayVar(&m.zones, "zone", nil, "ask for all nodes with this node.rack; may be repeated")
	c.Flags().BoolVar(&m.req.AllowFragile, "allow-fragile", false,
		"accept the harm to partitions that can never spare a replica, such as those with only one")
	c.Flags().BoolVar(&m.req.Destroy, "destroy", false, "ask whether their disks may also be wiped or replaced")
	ui.DurationVar(c.Flags(), &m.wait, "wait", 0, "how long to wait until the nodes may stop")
	return c
}

func (m *mayStop) run(c *cobra.Command, args []string) (err error) {
	ask := m.askCluster
	switch {
	case m.stopping && (len(args)+len(m.zones) > 0 || m.req.Destroy):
		return ui.Usagef("--stopping concerns a restart of the node on this machine: it takes no nodes, --zone or --destroy")
	case m.stopping:
		ask = m.askOwnNode
	case c.Flags().Changed("data-dir"):
		return ui.Usagef("--data-dir needs --stopping")
	default:
		if m.req.Nodes, err = nodesToStop(args, m.self, len(m.zones) > 0); err != nil {
			return err
		}
	}

	check, err := m.awaitSafe(c.Context(), c.ErrOrStderr(), func() (api.StopCheck, error) { return ask(c.Context()) })
	if err != nil {
		return err
	}
	return m.conclude(c.OutOrStdout(), check)
}

// conclude prints the answer, unless it is that to another question.
func (m *mayStop) conclude(w io.Writer, check api.StopCheck) error {
	if m.req.Destroy && check.Safe && !check.ChecksPeers {
		return errNoDestroyCheck
	}
	return printStopCheck(w, check, m.listing.AsJSON())
}

// askCluster finds the cluster, unless an earlier call has, and asks one of its nodes.
func (m *mayStop) askCluster(ctx context.Context) (check api.StopCheck, err error) {
	if m.cluster == nil {
		found, err := m.target.outline(ctx)
		if err != nil {
			return check, err
		}
		m.cluster = found
	}

	req := m.req
	if req.Nodes, err = withZones(req.Nodes, m.zones, m.cluster); err != nil {
		return check, unknownZoneError{err}
	}
	check, err = connect.AskAny(ctx, m.cluster, req)
	if err == nil && check.Safe && m.target.admin == "" && !m.self {
		check.Risks, err = m.unreachedRisks(ctx, check.Nodes)
		check.Safe = len(check.Risks) == 0
	}
	if err != nil {
		return api.StopCheck{}, fmt.Errorf("it is not known whether the nodes may stop: %w", err)
	}
	return check, nil
}

// unreachedRisks tries the Kafka addresses from where the command runs. The result is not nil, for the sake of JSON.
func (m *mayStop) unreachedRisks(ctx context.Context, nodes []int32) ([]api.StopRisk, error) {
	v, err := connect.Verdict(ctx, m.cluster, false)
	if err != nil {
		return nil, err
	}
	m.target.tryAddresses(ctx, v)
	return append([]api.StopRisk{}, v.UnreachedRisks(nodes)...), ctx.Err()
}

type unknownZoneError struct{ error }

// askOwnNode needs no name, no port and no credentials.
func (m *mayStop) askOwnNode(ctx context.Context) (check api.StopCheck, _ error) {
	path := fmt.Sprint("/stopping?allow_fragile=", m.req.AllowFragile)
	body, err := m.control.Ask(ctx, http.MethodPost, path, connect.AdminTimeout)
	if err == nil {
		err = codec.UnmarshalJSON(body, &check)
	}
	if err != nil {
		return api.StopCheck{}, fmt.Errorf("it is not known whether the node may stop: %w", err)
	}
	return check, nil
}

// isFinal reports whether an answer ends the wait. A platform takes each end of a hook for a yes, so no error ends the
// forms that hooks use.
func (m *mayStop) isFinal(check api.StopCheck, err error) bool {
	switch {
	case err == nil:
		return check.Safe || (isFragile(check) && !m.stopping)
	case m.self || m.stopping:
		return false
	}

	// A flag is wrong, the cluster has no such node or zone, or its release is too old.
	_, misused := errors.AsType[*ui.UsageError](err)
	_, noZone := errors.AsType[unknownZoneError](err)
	code := adminapi.CodeOf(err)
	return misused || noZone || code == adminapi.Conflict || code == adminapi.UnknownRoute
}

func nodesToStop(args []string, self, hasZones bool) ([]string, error) {
	if self {
		id, err := config.Plain(os.Getenv("CHRONIK_NODE_ID"))
		if id == "" || err != nil {
			return nil, ui.Usagef("--self needs the id of a node in the environment variable CHRONIK_NODE_ID")
		}
		args = append(args, id)
	}
	if len(args) == 0 && hasZones {
		return nil, nil
	}
	if len(args) == 0 {
		return nil, ui.Usagef("name the nodes that shall stop, or their zone with --zone")
	}
	nodes := config.List(strings.Join(args, ","))
	for _, node := range nodes {
		if _, err := nodeArg(node); err != nil {
			return nil, err
		}
	}
	return nodes, nil
}

// withZones adds the nodes of the zones.
func withZones(nodes, zones []string, cl *api.Cluster) ([]string, error) {
	members := map[string][]string{}
	for _, n := range cl.Nodes {
		if n.Rack != "" {
			members[n.Rack] = append(members[n.Rack], fmt.Sprint(n.ID))
		}
	}
	for _, zone := range zones {
		switch {
		case len(members) == 0:
			return nil, fmt.Errorf("no node is in the zone %q, because none has a node.rack", zone)
		case members[zone] == nil:
			return nil, fmt.Errorf("no node is in the zone %q: the zones are %s", zone,
				strings.Join(slices.Sorted(maps.Keys(members)), ", "))
		}
		nodes = append(nodes, members[zone]...)
	}
	return nodes, nil
}

// awaitSafe asks until the answer is yes, the time is up, or it cannot help to wait.
func (m *mayStop) awaitSafe(
	ctx context.Context, errw io.Writer, ask func() (api.StopCheck, error),
) (api.StopCheck, error) {
	for end, shown := time.Now().Add(m.wait), time.Now(); ; {
		asked := time.Now()
		check, err := ask()
		if m.isFinal(check, err) || time.Until(end) <= 0 {
			return check, err
		}
		if time.Since(shown) >= progressEvery {
			shown = time.Now()
			if len(check.Risks) > 0 {
				fmt.Fprintln(errw, "waiting:", check.Risks[0].Text)
			} else {
				fmt.Fprintln(errw, "waiting:", err)
			}
		}
		if !task.Sleep(ctx, min(pauseAfter(time.Since(asked), time.Second/2), time.Until(end))) {
			return check, ctx.Err()
		}
	}
}

func isFragile(check api.StopCheck) bool {
	return slices.ContainsFunc(check.Risks, func(r api.StopRisk) bool { return r.Fragile })
}

// printStopCheck returns an error unless the nodes may stop.
func printStopCheck(w io.Writer, check api.StopCheck, asJSON bool) (err error) {
	nodes := ui.Either(len(check.Nodes) == 1, "node ", "nodes ") + ui.NodeList(check.Nodes)
	action := "stop"
	if check.Destroy {
		nodes, action = "the data of "+nodes, "be destroyed"
	}
	switch {
	case asJSON:
		err = ui.PrintJSON(w, check)
	case check.Safe:
		fmt.Fprintln(w, nodes, "may", action)
		for _, r := range check.Warnings {
			fmt.Fprintln(w, "-", r.Text)
		}
	default:
		for _, r := range check.Risks {
			fmt.Fprintln(w, "-", r.Text)
		}
	}
	if err != nil || check.Safe {
		return err
	}
	err = fmt.Errorf("%s may not %s now", nodes, action)
	losesRecords := func(r api.StopRisk) bool { return r.Fragile && r.Kind == api.RiskFewCopies }
	if slices.ContainsFunc(check.Risks, losesRecords) {
		return hint.With(err, "partitions with one replica, or with two and no witness, cannot lose a disk: have at "+
			"least three nodes, and run 'chronik topic alter TOPIC --replication-factor 3'")
	}
	if slices.ContainsFunc(check.Risks, func(r api.StopRisk) bool { return r.Kind == api.LostWrites }) {
		return hint.With(err, "the disk may have the lost writes: see "+
			"docs/operate/runbooks.md#acknowledged-writes-may-be-lost")
	}
	if slices.ContainsFunc(check.Risks, func(r api.StopRisk) bool { return r.Kind == api.WouldFound }) {
		return hint.With(err, "remove node.require_format=false there, restart, and ask again. If the node cannot "+
			"start any more, remove that setting before it gets an empty disk")
	}
	if slices.ContainsFunc(check.Risks, func(r api.StopRisk) bool { return r.Kind == api.KafkaAddress }) {
		return hint.With(err, "repair that node's kafka.advertised or firewall first. If only this machine cannot "+
			"reach it, ask with --admin")
	}
	if isFragile(check) {
		return hint.With(err, "some of these partitions can never spare a replica: give them more, or accept the "+
			"harm with --allow-fragile")
	}
	return err
}
