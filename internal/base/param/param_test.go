package param

import (
	"encoding/json"
	"errors"
	"testing"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
)

// TestOffsets: the offsets of an answer continue the search.
func TestOffsets(t *testing.T) {
	b, err := json.Marshal(Offsets{3: 7, 0: 1500})
	if err != nil || string(b) != `"0:1500,3:7"` {
		t.Fatalf("%s, %v", b, err)
	}
	if got, err := ParseOffsets("0:1500,3:7"); err != nil || len(got) != 2 || got[3] != 7 {
		t.Errorf("%v, %v", got, err)
	}
	for _, bad := range []string{"", "3", "3:-1", "-1:3", "0:1,"} {
		if _, err := ParseOffsets(bad); !errors.Is(err, api.ErrInput) {
			t.Errorf("%q: %v", bad, err)
		}
	}
}

// TestPosition: each form of a position has its meaning.
func TestPosition(t *testing.T) {
	now := time.Date(2026, 12, 24, 18, 0, 0, 0, time.UTC)
	for text, want := range map[string]Position{
		"earliest": {Name: "earliest"}, "1500": {Offset: 1500}, "30m": {Time: now.Add(-30 * time.Minute)},
		"7d":                   {Time: now.AddDate(0, 0, -7)},
		"2026-12-24T17:00:00Z": {Time: now.Add(-time.Hour)},
	} {
		if got, err := ParsePosition(text, now, nil); err != nil || got != want {
			t.Errorf("%s: %+v, %v", text, got, err)
		}
	}
	for _, bad := range []string{"", "-1", "-2h", "yesterday", "999999999d", "2026-12-24 18:00"} {
		if _, err := ParsePosition(bad, now, nil); !errors.Is(err, api.ErrInput) {
			t.Errorf("%q: %v", bad, err)
		}
	}
}

// FuzzPosition reads positions and the offsets at which a search continues.
func FuzzPosition(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add("2026-12-24T18:00:00Z")
	f.Add("7d")
	f.Add("0:1500,3:7")
	f.Fuzz(func(t *testing.T, text string) {
		defer testkit.Bound(t, len(text))()
		p, err := ParsePosition(text, time.Unix(1e9, 0), nil)
		if err == nil && (p.Offset < 0 || (p.Name != "" && p.Name != text)) {
			t.Fatalf("%q became %+v", text, p)
		}
		if at, ok := ParseTime(text, time.UTC); ok && p.Offset > 0 && at.UnixMilli() != p.Offset {
			t.Fatalf("%q became %v", text, at)
		}
		offsets, err := ParseOffsets(text)
		for partition, at := range offsets {
			if err != nil || partition < 0 || at < 0 {
				t.Fatalf("%q became %v, %v", text, offsets, err)
			}
		}
	})
}

// FuzzConfigs reads the settings of a new topic.
func FuzzConfigs(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add("cleanup.policy=compact")
	f.Fuzz(func(t *testing.T, text string) {
		defer testkit.Bound(t, len(text))()
		configs, err := ParseConfigs([]string{text})
		for name, value := range configs {
			if err != nil || name == "" || (name+"="+*value != text && !IsTime(name) && !IsSize(name)) {
				t.Fatalf("%q became %s=%s, %v", text, name, *value, err)
			}
		}
	})
}
