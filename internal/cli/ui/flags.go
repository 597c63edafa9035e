package ui

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/base/param"
	"chronik/internal/client/operate"
)

// sizeFlag is a number of pflag that may also have a unit of bytes.
type sizeFlag struct{ pflag.Value }

// SizeVar defines a flag with a size such as 1024 or 16KiB.
func SizeVar[T int | int32](flags *pflag.FlagSet, at *T, name string, def T, usage string) {
	switch at := any(at).(type) {
	case *int:
		flags.IntVar(at, name, int(def), usage)
	case *int32:
		flags.Int32Var(at, name, int32(def), usage)
	}
	flag := flags.Lookup(name)
	flag.Value = sizeFlag{flag.Value}
}

// Set implements pflag.Value.
func (f sizeFlag) Set(text string) error {
	if _, err := strconv.ParseInt(text, 0, 64); err != nil {
		size, err := config.ParseSize(text)
		if err != nil {
			return err
		}
		text = strconv.FormatInt(int64(size), 10)
	}
	return f.Value.Set(text)
}

// durationFlag is a duration that may also have days. Its text and its type are those of pflag.
type durationFlag time.Duration

// DurationVar defines a flag with a duration such as 30s or 7d.
func DurationVar(flags *pflag.FlagSet, at *time.Duration, name string, def time.Duration, usage string) {
	*at = def
	flags.Var((*durationFlag)(at), name, usage)
}

func (d *durationFlag) String() string { return time.Duration(*d).String() }

func (d *durationFlag) Type() string { return "duration" }

func (d *durationFlag) Set(text string) error {
	v, err := config.ParseDuration(text)
	*d = durationFlag(v)
	return err
}

// FlagValue returns the value of a flag, or "" if c has no such flag.
func FlagValue(c *cobra.Command, name string) string {
	if f := c.Flag(name); f != nil {
		return f.Value.String()
	}
	return ""
}

// ParsePosition reads the value of --to. Times without a zone are local ones.
func ParsePosition(text string, now time.Time) (param.Position, error) {
	p, err := param.ParsePosition(text, now, now.Location())
	if err != nil {
		return p, Usagef("--to %w", err)
	}
	return p, nil
}

// ConfigChanges reads the values of --config and --delete-config.
func ConfigChanges(set, del []string) ([]kadm.AlterConfig, error) {
	kv, err := ParseConfigs(set)
	var changes []kadm.AlterConfig
	for _, name := range slices.Sorted(maps.Keys(kv)) {
		changes = append(changes, kadm.AlterConfig{Op: kadm.SetConfig, Name: name, Value: kv[name]})
	}
	for _, name := range del {
		changes = append(changes, kadm.AlterConfig{Op: kadm.DeleteConfig, Name: name})
	}
	return changes, err
}

// UsageError means a wrong command line. The exit code is 2.
type UsageError struct{ err error }

func (u *UsageError) Error() string { return u.err.Error() }

func (u *UsageError) Unwrap() error { return u.err }

// Usagef formats a UsageError.
func Usagef(format string, args ...any) error { return &UsageError{fmt.Errorf(format, args...)} }

// FlagError returns the UsageError for an error of pflag. For a number or a switch, it says what the flag takes.
func FlagError(err error) error {
	invalid, ok := errors.AsType[*pflag.InvalidValueError](err)
	if !ok {
		return Usagef("%w", err)
	}

	flag := invalid.GetFlag()
	cause := wantedValues[flag.Value.Type()]
	if cause == "" {
		return Usagef("%w", err)
	}
	return &UsageError{api.Errorf(err, "--%s %q: %s", flag.Name, invalid.GetValue(), cause)}
}

// wantedValues has the values of each of pflag's types. Its own errors do not tell a wrong number from a large one.
var wantedValues = map[string]string{
	"bool": "want true or false", "float64": "want a number",
	"int": "want one whole number of at most 18 digits", "int64": "want one whole number of at most 18 digits",
	"uint64": "want one whole number from 0",
	"int32":  "want one whole number up to 2147483647", "int16": "want one whole number up to 32767",
	"intSlice": "want whole numbers such as 0,3", "int32Slice": "want whole numbers such as 0,3",
}

// ErrInterrupted means that the user stopped a command before it was done.
var ErrInterrupted = errors.New("interrupted")

// RecoveryPointOfAt reads the value of --at: a time as 'group reset --to' reads it, or a time of day. That is the last
// one before now, unless "yesterday" comes before it.
func RecoveryPointOfAt(text string, now time.Time) (time.Time, error) {
	days := []time.Time{now, now.AddDate(0, 0, -1)}
	clock, yesterday := strings.CutPrefix(text, "yesterday ")
	if yesterday {
		days = days[1:]
	}
	for _, day := range days {
		t, ok := param.ParseDateTime(day.Format(time.DateOnly)+" "+clock, now.Location())
		if ok && clock != "" && !t.After(now) {
			return t, nil
		}
	}
	p, err := ParsePosition(text, now)
	if err != nil || p.Time.IsZero() {
		return time.Time{}, Usagef("--at %q: want a time such as 14:29, 'yesterday 14:29', '2026-12-22 14:29' or "+
			"2026-12-22T13:29:00Z, or a duration before now such as 2h", text)
	}
	return p.Time, nil
}

// ParseConfigs parses key=value pairs. Times and sizes may have units, and keywords any case.
func ParseConfigs(pairs []string) (map[string]*string, error) {
	configs, err := operate.SettingsOf(pairs)
	if err != nil {
		return nil, Usagef("%w", err)
	}
	return configs, nil
}
