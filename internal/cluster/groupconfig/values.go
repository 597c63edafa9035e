package groupconfig

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// maxValue bounds the length of a value.
const maxValue = 512

// Normalize reads a client's value as Kafka does. It returns the value in the form in which it is stored, or why a
// client may not set it on any node. Node.CheckBounds has the narrower bounds of one node.
func (s *Setting) Normalize(value string) (string, error) {
	value = strings.TrimFunc(value, func(r rune) bool { return r <= ' ' })
	if len(value) > maxValue {
		return "", fmt.Errorf("%s: the value has %d bytes, at most %d are allowed", s.Name, len(value), maxValue)
	}
	if s.Type == kmsg.ConfigTypeBoolean {
		value = strings.ToLower(value)
	}
	if n, err := strconv.ParseInt(value, 10, 32); err == nil && s.Type == kmsg.ConfigTypeInt {
		value = strconv.FormatInt(n, 10)
	}
	if err := s.read(value, &Settings{}); err != nil {
		return "", fmt.Errorf("%s: %q %w", s.Name, value, err)
	}
	return value, nil
}

// reader puts a value into the Settings. After an error they are unchanged.
type reader func(value string, into *Settings) error

func number(lowest, highest int, store func(*Settings, int)) reader {
	return func(value string, s *Settings) error {
		n, err := strconv.Atoi(value)
		if err != nil || n < lowest || n > highest {
			return fmt.Errorf("is not a whole number from %d to %d", lowest, highest)
		}
		store(s, n)
		return nil
	}
}

// duration reads milliseconds.
func duration(longest time.Duration, field func(*Settings) *time.Duration) reader {
	store := func(s *Settings, n int) { *field(s) = time.Duration(n) * time.Millisecond }
	return number(0, int(longest.Milliseconds()), store)
}

func readBackoffMode(value string, s *Settings) error {
	mode := slices.Index([]string{"off", "fixed", "exponential"}, value)
	if mode < 0 {
		return errors.New("is not one of off, fixed, exponential")
	}
	s.BackoffMode = BackoffMode(mode)
	return nil
}

func readOrder(value string, s *Settings) error {
	if value != "none" && value != "key" {
		return errors.New("is neither none nor key")
	}
	s.OrderByKey = value == "key"
	return nil
}

func onlySticky(value string, _ *Settings) error {
	if value != "sticky" {
		return errors.New("is not sticky, which is the only assignor")
	}
	return nil
}

func anyBoolean(value string, _ *Settings) error {
	if value != "true" && value != "false" {
		return errors.New("is neither true nor false")
	}
	return nil
}

func boolean(field func(*Settings) *bool) reader {
	return func(value string, s *Settings) error {
		err := anyBoolean(value, s)
		if err == nil {
			*field(s) = value == "true"
		}
		return err
	}
}

func readDeadLetterTopic(value string, s *Settings) error {
	if strings.HasPrefix(value, "__") {
		return errors.New("begins with __, as the names of internal topics do")
	}
	s.DeadLetterTopic = value
	return nil
}

func readTags(value string, s *Settings) error {
	tags := strings.Split(value, ",")
	for i := range tags {
		tags[i] = strings.TrimSpace(tags[i])
		if value != "" && (tags[i] == "" || slices.Contains(tags[:i], tags[i])) {
			return errors.New("has an empty key, or the same key twice")
		}
	}
	s.RackAwareTags = List(strings.Join(tags, ","))
	return nil
}

func readIsolation(value string, s *Settings) error {
	if value != "read_committed" && value != "read_uncommitted" {
		return errors.New("is neither read_committed nor read_uncommitted")
	}
	s.ReadCommitted = value == "read_committed"
	return nil
}

func readReset(value string, s *Settings) error {
	duration, byDuration := strings.CutPrefix(value, "by_duration:")
	switch {
	case value == "latest":
		s.Reset = Reset{To: Latest}
	case value == "earliest":
		s.Reset = Reset{To: Earliest}
	case !byDuration:
		return errors.New("is not latest, earliest, or a duration such as by_duration:PT1H")
	default:
		ago, ok := isoDuration(duration)
		if !ok {
			return errors.New("has no duration of ISO 8601 in days, hours, minutes and seconds, such as P1DT2H30M")
		}
		s.Reset = Reset{To: ByDuration, Ago: ago}
	}
	return nil
}

// isoPattern matches the durations that Java reads, except negative ones.
var isoPattern = regexp.MustCompile(`^\+?P(?:(\d+)D)?(?:T(?:(\d+)H)?(?:(\d+)M)?(?:(\d+(?:[.,]\d{0,9})?)S)?)?$`)

// isoDuration reads a duration such as P1DT2H. One of more than 292 years becomes the longest time.Duration.
func isoDuration(text string) (time.Duration, bool) {
	text = strings.ToUpper(text)
	parts := isoPattern.FindStringSubmatch(text)
	if parts == nil || strings.HasSuffix(text, "P") || strings.HasSuffix(text, "T") {
		return 0, false
	}
	sum := 0.0
	for i, unit := range []time.Duration{24 * time.Hour, time.Hour, time.Minute, time.Second} {
		if n, err := strconv.ParseFloat(strings.Replace(parts[i+1], ",", ".", 1), 64); err == nil {
			sum += n * float64(unit)
		}
	}
	if sum >= math.MaxInt64 {
		return math.MaxInt64, true
	}
	return time.Duration(math.Round(sum)), true
}
