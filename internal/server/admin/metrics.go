package admin

import (
	"bufio"
	"compress/gzip"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"

	"chronik/internal/client/adminapi"
)

// consumerLag stays without the series of partitions. It has a bound of its own, and an alert needs it.
const consumerLag = "chronik_group_consumer_lag_records"

// MetricsRoutes returns the route of Options.Metrics. writeReplicas writes the series of single replicas in the text
// format of Prometheus.
func MetricsRoutes(writeReplicas func(io.Writer) error) []Route {
	return []Route{{adminapi.GetMetrics{}, func(a *nodeAPI, w http.ResponseWriter, r *http.Request) {
		a.server.metrics(w, r, writeReplicas)
	}}}
}

// metrics answers in the text format of Prometheus. With ?partitions=false, it leaves out the series of partitions.
func (s *Server) metrics(w http.ResponseWriter, r *http.Request, writeReplicas func(io.Writer) error) {
	var req adminapi.GetMetrics
	if err := adminapi.Parse(r, &req); err != nil {
		writeError(w, err)
		return
	}
	families, err := s.opt.Metrics.Gather()
	if err != nil {
		writeError(w, err)
		return
	}
	if !*req.Partitions {
		families = slices.DeleteFunc(families, isOfPartitions)
	}
	w.Header().Set("Content-Type", string(expfmt.NewFormat(expfmt.TypeTextPlain)))
	buffered := bufio.NewWriterSize(w, 1<<20) // on an overloaded node, each write waits for the scheduler
	defer func() { _ = buffered.Flush() }()
	out := io.Writer(buffered)
	if acceptsGzip(r.Header.Get("Accept-Encoding")) {
		w.Header().Set("Content-Encoding", "gzip")
		packed, _ := gzip.NewWriterLevel(buffered, gzip.BestSpeed) // the level is valid
		defer func() { _ = packed.Close() }()
		out = packed
	}
	// From here on, an error means that the client is gone.
	for _, f := range families {
		if _, err := expfmt.MetricFamilyToText(out, f); err != nil {
			return
		}
	}
	if *req.Partitions {
		_ = writeReplicas(out)
	}
}

func isOfPartitions(f *dto.MetricFamily) bool {
	isPartition := func(l *dto.LabelPair) bool { return l.GetName() == "partition" }
	return f.GetName() != consumerLag && slices.ContainsFunc(f.GetMetric()[0].GetLabel(), isPartition)
}

// acceptsGzip reads the header Accept-Encoding.
func acceptsGzip(header string) bool {
	for item := range strings.SplitSeq(strings.ReplaceAll(header, " ", ""), ",") {
		if name, quality, _ := strings.Cut(item, ";q="); name == "gzip" {
			q, err := strconv.ParseFloat(quality, 64)
			return err != nil || q > 0
		}
	}
	return false
}
