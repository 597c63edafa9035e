package records

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/cli/ui"
)

// refusalErrors are the errors with which a broker says that it has not stored a batch. After any other error, such as
// a timeout or a lost connection, the batch may be stored.
var refusalErrors = []error{
	kerr.InvalidRecord, kerr.InvalidTimestamp, kerr.CorruptMessage, kerr.MessageTooLarge, kerr.RecordListTooLarge,
	kerr.UnsupportedCompressionType, kerr.UnsupportedForMessageFormat, kerr.InvalidRequiredAcks, kerr.PolicyViolation,
	kerr.InvalidTopicException, kerr.TopicAuthorizationFailed, kerr.ClusterAuthorizationFailed,
	kerr.TransactionalIDAuthorizationFailed, kerr.ProducerFenced, kerr.InvalidProducerEpoch,
	kerr.InvalidProducerIDMapping, kerr.InvalidTxnState, kerr.TransactionAbortable,
}

func isRefusal(err error) bool {
	return err != nil && slices.ContainsFunc(refusalErrors, func(refusal error) bool { return errors.Is(err, refusal) })
}

// sentRows knows which lines of the input have arrived. Partitions fail one by one, so these need not be the first ones.
type sentRows struct {
	mu   sync.Mutex
	last int64
	// open counts the records whose outcome is unknown by their lines, and refused has the lines that the cluster has
	// refused. The client's buffer bounds both.
	open    map[int64]int
	refused []int64
}

func (s *sentRows) add(line int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open == nil {
		s.open = map[int64]int{}
	}
	s.last = line
	s.open[line]++
}

func (s *sentRows) acknowledge(line int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.settleLocked(line)
}

func (s *sentRows) refuse(line int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.settleLocked(line)
	s.refused = append(s.refused, line)
}

func (s *sentRows) settleLocked(line int64) {
	if s.open[line]--; s.open[line] <= 0 {
		delete(s.open, line)
	}
}

// hasGap reports whether a record was sent and not acknowledged.
func (s *sentRows) hasGap() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.open) > 0 || len(s.refused) > 0
}

// countOpen returns the number of records whose outcome is unknown.
func (s *sentRows) countOpen() (n int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, records := range s.open {
		n += int64(records)
	}
	return n
}

// describe tells what was sent before an error. backwards means that the last line was sent first.
func (s *sentRows) describe(noun string, backwards bool) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.last == 0 {
		return "no " + noun + " was sent"
	}

	text := fmt.Sprintf("the %ss up to and including that of line %d were sent, and no later one", noun, s.last)
	if backwards {
		text = fmt.Sprintf("the %ss from that of line %d to the end were sent, and no earlier one", noun, s.last)
	}
	if len(s.refused) > 0 {
		text += "; the cluster has refused these lines: " + lineRanges(slices.Clone(s.refused))
	}
	if len(s.open) > 0 {
		text += "; these lines may have been written or not, so look at the topic before you send them again: " +
			lineRanges(slices.Collect(maps.Keys(s.open)))
	}
	return text
}

// lineRanges sorts numbers, and returns them in the form 1-3,7.
func lineRanges(lines []int64) string {
	slices.Sort(lines)
	lines = slices.Compact(lines)
	var ranges []string
	for len(lines) > 0 {
		n := 1
		for n < len(lines) && lines[n] == lines[n-1]+1 {
			n++
		}
		ranges = append(ranges, ui.Either(n == 1, fmt.Sprint(lines[0]), fmt.Sprintf("%d-%d", lines[0], lines[n-1])))
		lines = lines[n:]
	}
	return strings.Join(ranges, ",")
}
