package ui

import (
	"bytes"
	"context"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"
	"go.uber.org/goleak"

	"chronik/internal/base/param"
	"chronik/internal/base/testkit"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// FuzzArguments parses the key=value pairs of --config and similar flags, and the positions of
// 'group reset --to'.
func FuzzArguments(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add("2026-12-24T18:00")
	f.Add("7d")
	f.Add("retention.ms=1")
	f.Add("=")
	f.Fuzz(func(t *testing.T, pair string) {
		defer testkit.Bound(t, len(pair))()
		now := time.Now()
		if at, err := ParsePosition(pair, now); err == nil && (at.Offset < 0 || (at.Name != "" && at.Name != pair)) {
			t.Fatalf("%q became %+v", pair, at)
		}
		if kv, err := ParseConfigs([]string{pair}); err == nil {
			for k, v := range kv {
				if !strings.EqualFold(k+"="+*v, pair) && !param.IsTime(k) && !param.IsSize(k) {
					t.Fatalf("%q became %q, %q", pair, k, *v)
				}
			}
		}
	})
}

func TestPosition(t *testing.T) {
	zone := time.FixedZone("", 3600)
	now := time.Date(2026, 12, 24, 18, 0, 0, 0, zone)
	for text, want := range map[string]param.Position{
		"earliest":             {Name: "earliest"},
		"0":                    {},
		"1500":                 {Offset: 1500},
		"90m":                  {Time: now.Add(-90 * time.Minute)},
		"7d":                   {Time: now.Add(-7 * 24 * time.Hour)},
		"2026-12-24T17:00:00Z": {Time: now},
		"2026-12-24 19:00+02":  {Time: now},
		"2026-12-24T18:00":     {Time: now},
		"2026-12-24 18:00:00":  {Time: now},
		"2026-12-24":           {Time: now.Add(-18 * time.Hour)},
	} {
		if got, err := ParsePosition(text, now); err != nil || got.Name != want.Name || got.Offset != want.Offset ||
			!got.Time.Equal(want.Time) {
			t.Errorf("%s: %+v, %v; want %+v", text, got, err, want)
		}
	}
	for _, text := range []string{"", "noon", "-5", "-2h", "24.12.2026", "99999999999999999999", "1h30d", "99999999d"} {
		if got, err := ParsePosition(text, now); err == nil {
			t.Errorf("%s: %+v", text, got)
		}
	}
}

func TestRecoveryPointOfAt(t *testing.T) {
	now := time.Date(2026, 12, 22, 15, 0, 0, 0, time.FixedZone("", 3600))
	want := time.Date(2026, 12, 22, 13, 29, 0, 0, time.UTC)
	for _, text := range []string{"2026-12-22 14:29", "2026-12-22T14:29:00", RecoveryPointText(want), "31m", "14:29"} {
		if got, err := RecoveryPointOfAt(text, now); err != nil || !got.Equal(want) {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	}
	if got, err := RecoveryPointOfAt("15:01:30", now); err != nil || now.Sub(got) != 24*time.Hour-90*time.Second {
		t.Errorf("a later time of day is that of yesterday: %v, %v", got, err)
	}
	if got, err := RecoveryPointOfAt("yesterday 14:29", now); err != nil || want.Sub(got) != 24*time.Hour {
		t.Errorf("yesterday: %v, %v", got, err)
	}
	for _, text := range []string{"", "latest", "1429", "24:29", "-5m", "yesterday", "yesterday 10m"} {
		if got, err := RecoveryPointOfAt(text, now); err == nil {
			t.Errorf("%q: %v", text, got)
		}
	}
}

// TestConfirm: only yes deletes, and /dev/null is no terminal.
func TestConfirm(t *testing.T) {
	for answer, want := range map[string]bool{
		"yes\n": true, "Y\n": true, "yes": true, "no\n": false, "\n": false, "": false, "orders\n": false,
	} {
		if err := (&Consent{}).ask(t.Context(), strings.NewReader(answer), &bytes.Buffer{},
			"delete"); (err == nil) != want {
			t.Errorf("%q: %v", answer, err)
		}
	}
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _, _ = r.Close(), w.Close() }()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := (&Consent{}).ask(ctx, r, &bytes.Buffer{}, "delete"); !errors.Is(err, context.Canceled) {
		t.Errorf("interrupted: %v", err)
	}
	null, err := os.Open(os.DevNull)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = null.Close() }()
	zero, err := os.Open("/dev/zero")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = zero.Close() }()
	if IsTerminalInput(null) || IsTerminalInput(zero) || IsTerminalInput(r) || IsTerminalInput(strings.NewReader("")) {
		t.Error("a script is asked")
	}
}

func TestRanges(t *testing.T) {
	if got := Ranges([]int32{0, 1, 2, 4, 6, 7}) + " " + Ranges(nil); got != "0-2,4,6-7 -" {
		t.Error(got)
	}
}

func TestSizeVar(t *testing.T) {
	for text, want := range map[string]int32{"1000": 1000, "16KiB": 16384, "1gb": 1e9, "3GB": 0, "much": 0} {
		var got int32
		flags := pflag.NewFlagSet("", pflag.ContinueOnError)
		SizeVar(flags, &got, "bytes", 1, "")
		if err := flags.Set("bytes", text); (err != nil) != (want == 0) || (err == nil && got != want) {
			t.Errorf("%s is %d, %v", text, got, err)
		}
	}
}
