//go:build long

package groups

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// reader is a consumer without a group, or all members of a group.
type reader struct {
	library, mode, topic string
	name                 string // also the group id
	seen                 map[string]map[int64]bool
	next                 map[string]int64 // by partition: the first offset that is not seen
	repeats              int
	started              int // number of members so far
	members              []*member
}

type member struct {
	*reader
	id      string
	has     map[string]bool // partitions
	records int
	changes int // number of partitions that it got or gave
	closed  bool
}

// judge checks the events of all programs as they come. It permits two owners of a partition for a moment: on a busy
// machine, librdkafka reports that with Apache Kafka, too.
type judge struct {
	mu      sync.Mutex
	members map[string]*member
	printed map[string]string
	faults  []error
}

func value(partition string, offset int64) string { return fmt.Sprintf("%s@%d", partition, offset) }

func (j *judge) fault(format string, args ...any) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.faults = append(j.faults, fmt.Errorf(format, args...))
}

// look calls f while no event arrives.
func (j *judge) look(f func() error) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	return f()
}

func (j *judge) failure() error {
	return j.look(func() error { return errors.Join(j.faults[:min(len(j.faults), 10)]...) })
}

func (j *judge) event(line string) {
	if err := j.look(func() error { return j.apply(strings.Fields(line)) }); err != nil {
		j.fault("%s: %w", line, err)
	}
}

func (j *judge) apply(words []string) error {
	name, verb, args := words[0], words[1], words[2:]
	m := j.members[name]
	switch verb {
	case "printed":
		j.printed[name] = strings.Join(args, " ")
	case "record":
		return m.record(args[0], args[1], args[2])
	case "gets":
		m.changes += len(args)
		for _, p := range args {
			m.has[p] = true
		}
	case "gives":
		m.changes += len(args)
		maps.DeleteFunc(m.has, func(p string, _ bool) bool { return slices.Contains(args, p) })
	case "loses":
		if len(args) > 0 {
			return errors.New("the group has removed a member that works")
		}
	case "closed":
		m.closed = true
	default:
		return errors.New("the consumer has ended")
	}
	return nil
}

// record permits repeats in groups without transactions, and gaps in share groups, which must close later.
func (m *member) record(partition, number, got string) error {
	offset, err := strconv.ParseInt(number, 10, 64)
	if err != nil {
		return err
	}
	if m.seen[partition] == nil {
		m.seen[partition] = map[int64]bool{}
	}
	switch next := m.next[partition]; {
	case got != value(partition, offset):
		return errors.New("this is not the record that was written")
	case offset > next && m.mode != "share":
		return fmt.Errorf("offset %d is lost", next)
	case offset < next && (m.mode == "alone" || m.mode == "copy"):
		return fmt.Errorf("it comes again, in place of offset %d", next)
	case m.seen[partition][offset]:
		m.repeats++
	}
	m.records++
	m.seen[partition][offset] = true
	for m.seen[partition][m.next[partition]] {
		m.next[partition]++
	}
	return nil
}

func (m *member) partitions() []string { return slices.Sorted(maps.Keys(m.has)) }
