package quota

import (
	"fmt"
	"strings"

	"chronik/internal/base/api"
	"chronik/internal/security/quota"
)

// fewBytes is the limit below which its unit was probably forgotten.
const fewBytes = 1000

// warningsOf returns the effects of a new quota that its author may not expect.
func warningsOf(q *api.Quota) (all []string) {
	if q.IP != "" {
		all = append(all, "this limits all clients at that address, also this command. If it locks you out, run "+
			"'chronik quota delete' on another host, or on a node with --local DIR")
	}
	for _, name := range []string{q.User, q.ClientID} {
		if name != "*" && strings.Contains(name, "*") {
			all = append(all, fmt.Sprintf("a quota takes no pattern: it is only for the exact name %q", name))
		}
	}
	for _, limit := range []string{quota.ProducerBytes, quota.ConsumerBytes} {
		if n, set := q.Limits[limit]; set && n < fewBytes {
			all = append(all, fmt.Sprintf("%s is only %.0f B a second; a size can have a unit, as in 5MB", limit, n))
		}
	}
	return all
}
