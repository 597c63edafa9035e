package main

import (
	"strings"
	"testing"
	"time"

	"chronik/internal/server/operate"
)

func TestPosition(t *testing.T) {
	zone := time.FixedZone("", 3600)
	now := time.Date(2026, 12, 24, 18, 0, 0, 0, zone)
	for text, want := range map[string]operate.Position{
		"earliest":             {Name: "earliest"},
		"0":                    {},
		"1500":                 {Offset: 1500},
		"90m":                  {Time: now.Add(-90 * time.Minute)},
		"7d":                   {Time: now.Add(-7 * 24 * time.Hour)},
		"2026-12-24T17:00:00Z": {Time: now},
		"2026-12-24T18:00":     {Time: now},
		"2026-12-24 18:00:00":  {Time: now},
		"2026-12-24":           {Time: now.Add(-18 * time.Hour)},
	} {
		if got, err := parsePosition(text, now); err != nil || got.Name != want.Name || got.Offset != want.Offset ||
			!got.Time.Equal(want.Time) {
			t.Errorf("%s: %+v, %v; want %+v", text, got, err, want)
		}
	}
	for _, text := range []string{"", "noon", "-5", "-2h", "24.12.2026", "99999999999999999999", "1h30d", "99999999d"} {
		if got, err := parsePosition(text, now); err == nil {
			t.Errorf("%s: %+v", text, got)
		}
	}
}

// TestAllTopicsFlag checks that --all-topics is refused together with the flags that select less.
func TestAllTopicsFlag(t *testing.T) {
	for _, flag := range []string{"--topic=t", "--partition=0", "--create"} {
		c := newGroupReset(&bootstrap{})
		err := c.ParseFlags([]string{"--all-topics", flag})
		if err == nil {
			err = c.RunE(c, []string{"g"})
		}
		if err == nil || !strings.Contains(err.Error(), "--all-topics excludes") {
			t.Errorf("%s: %v", flag, err)
		}
	}
}
