package topicconfig

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// maxValue bounds the length of a value.
const maxValue = 32 << 10

// Normalize reads a client's value as Kafka does. It returns the value in the form in which it is
// stored, or why a client may not set it.
func (s *Setting) Normalize(value string) (string, error) {
	if err := s.checkLength(value); err != nil {
		return "", err
	}
	value = s.canonical(value)
	return value, s.check(value)
}

// canonical returns the usual form of a value, or the value without blanks if it has none.
func (s *Setting) canonical(value string) string {
	value = strings.TrimFunc(value, func(r rune) bool { return r <= ' ' })
	switch s.Type {
	case kmsg.ConfigTypeBoolean:
		if lower := strings.ToLower(value); lower == "true" || lower == "false" {
			return lower
		}
	case kmsg.ConfigTypeInt, kmsg.ConfigTypeLong:
		n, err := strconv.ParseInt(value, 10, 64)
		switch {
		case err != nil:
		case s.Name == "retention.bytes":
			return strconv.FormatInt(max(n, -1), 10) // every negative number means no limit
		default:
			return strconv.FormatInt(n, 10)
		}
	case kmsg.ConfigTypeList:
		return strings.Join(distinct(Members(value)), ",")
	default: // other types have one form
	}
	return value
}

func distinct(members []string) []string {
	seen := make(map[string]bool, len(members))
	return slices.DeleteFunc(members, func(m string) bool {
		again := seen[m]
		seen[m] = true
		return again
	})
}

func (s *Setting) checkLength(value string) error {
	if len(value) > maxValue {
		return fmt.Errorf("%s: the value has %d bytes, at most %d are allowed", s.Name, len(value), maxValue)
	}
	return nil
}

func (s *Setting) check(value string) error {
	if err := s.checkLength(value); err != nil {
		return err
	}
	if err := s.allowed(value); err != nil {
		return fmt.Errorf("%s: %w", s.Name, err)
	}
	return nil
}

// checkAll checks each value with the setting that find returns. unknown is the format of the error for any other name.
func checkAll(settings map[string]string, find func(name string) *Setting, unknown string) error {
	for _, name := range slices.Sorted(maps.Keys(settings)) { // sorted: the same error on every node
		s := find(name)
		if s == nil {
			return fmt.Errorf(unknown, name)
		}
		if err := s.check(settings[name]); err != nil {
			return err
		}
	}
	return nil
}

// CheckStoredDefaults returns why Apply refuses these settings for the whole cluster, or nil. They
// have Kafka's names for brokers. The accepted values must never change: see the package's
// documentation.
func CheckStoredDefaults(settings map[string]string) error {
	return checkAll(settings, FindBroker, "there is no setting %q for the whole cluster")
}

// CheckStoredNode returns why Apply refuses these settings for a single node, or nil. The accepted values must never
// change: see the package's documentation.
func CheckStoredNode(settings map[string]string) error {
	return checkAll(settings, FindNode, "there is no setting %q for a single node")
}

// CheckStored returns why Apply refuses a topic with these settings, or nil. The accepted
// values must never change: see the package's documentation.
func CheckStored(settings map[string]string) error {
	if err := checkAll(settings, Find, "there is no topic config %q"); err != nil {
		return err
	}

	lag := func(name string) int64 {
		text, set := settings[name]
		if !set {
			text = Find(name).Default
		}
		n, _ := strconv.ParseInt(text, 10, 64) // checked above
		return n
	}
	if low, high := lag("min.compaction.lag.ms"), lag("max.compaction.lag.ms"); low > high {
		return fmt.Errorf("min.compaction.lag.ms (%d) is above max.compaction.lag.ms (%d)", low, high)
	}
	return nil
}

// rule returns why a value is not allowed, or nil.
type rule func(value string) error

func between(low, high int64) rule {
	return func(s string) error {
		n, err := strconv.ParseInt(s, 10, 64)
		if err != nil || n < low || n > high {
			return fmt.Errorf("%q is not a number from %d to %d", s, low, high)
		}
		return nil
	}
}

func ratio(s string) error {
	f, err := strconv.ParseFloat(s, 64)
	if err != nil || !(f >= 0 && f <= 1) { // NaN is neither
		return fmt.Errorf("%q is not a number from 0 to 1", s)
	}
	return nil
}

func oneOf(values ...string) rule {
	return func(s string) error {
		if !slices.Contains(values, s) {
			return &choiceError{s, values}
		}
		return nil
	}
}

// choiceError is the error of a value that is not among the few allowed ones.
type choiceError struct {
	value   string
	allowed []string
}

func (e *choiceError) Error() string {
	return fmt.Sprintf("%q is not one of %s", e.value, strings.Join(e.allowed, ", "))
}

// Choices returns the values of a setting that allows only a few, or the members of such a list.
func (s *Setting) Choices() []string {
	if e, ok := errors.AsType[*choiceError](s.allowed("?")); ok {
		return slices.Clone(e.allowed)
	}
	return nil
}

// listOf applies a rule to each member of a list.
func listOf(member rule) rule {
	return func(s string) error {
		for _, m := range Members(s) {
			if err := member(m); err != nil {
				return err
			}
		}
		return nil
	}
}

// throttledReplica accepts * and partition:node.
func throttledReplica(s string) error {
	partition, node, ok := strings.Cut(s, ":")
	_, err1 := strconv.ParseUint(partition, 10, 31)
	_, err2 := strconv.ParseUint(node, 10, 31)
	if s != "*" && (!ok || err1 != nil || err2 != nil) {
		return fmt.Errorf("%q is neither * nor partition:node", s)
	}
	return nil
}

// Members returns the members of a list's value. Blanks around a member and empty members do not count.
func Members(list string) []string {
	var members []string
	for m := range strings.SplitSeq(list, ",") {
		if m = strings.TrimSpace(m); m != "" {
			members = append(members, m)
		}
	}
	return members
}
