package metric

import (
	"fmt"
	"hash/fnv"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/printable"
)

// maxName bounds the bytes of a client's text in a label.
const maxName = 500

// Name returns the label for a name that a client has chosen. A name that is too long or not UTF-8 is repaired. It then
// ends with its hash, so that it differs from other ones.
func Name(name string) string {
	if len(name) <= maxName && utf8.ValidString(name) {
		return name
	}
	return withHash(strings.ToValidUTF8(name[:min(len(name), maxName)], "?"), name)
}

// escapeLabels escapes control characters, which the text format of Prometheus would pass on. The hash keeps such a
// label apart from a name that spells out the same escapes.
func escapeLabels(labels []string) []string {
	out := labels
	for i, label := range labels {
		if escaped := printable.Line(label); escaped != label {
			out = slices.Clone(out)
			out[i] = withHash(escaped, label)
		}
	}
	return out
}

func withHash(label, name string) string {
	hash := fnv.New64a()
	_, _ = hash.Write([]byte(name)) // never fails
	return fmt.Sprintf("%s…%x", label, hash.Sum64())
}

// Dropped writes the number of series of a kind that the node leaves out.
func Dropped(ch chan<- prometheus.Metric, kind string, n int) {
	Gauge(ch, "chronik_broker_dropped_series{kind}",
		"Series that this node leaves out because their number has a limit.", n, kind)
}
