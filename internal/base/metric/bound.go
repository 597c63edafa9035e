package metric

import (
	"fmt"
	"hash/fnv"
	"strings"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"
)

// maxName bounds the bytes of a client's text in a label.
const maxName = 500

// Name returns the label for a name that a client has chosen. A name that is too long or not UTF-8 is repaired. It then
// ends with its hash, so that it differs from other ones.
func Name(name string) string {
	if len(name) <= maxName && utf8.ValidString(name) {
		return name
	}
	hash := fnv.New64a()
	_, _ = hash.Write([]byte(name)) // never fails
	return fmt.Sprintf("%s…%x", strings.ToValidUTF8(name[:min(len(name), maxName)], "?"), hash.Sum64())
}

// Dropped writes the number of series of a kind that the node leaves out.
func Dropped(ch chan<- prometheus.Metric, kind string, n int) {
	Gauge(ch, "chronik_broker_dropped_series{kind}",
		"Series that this node leaves out because their number has a limit.", n, kind)
}
