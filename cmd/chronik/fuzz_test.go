package main

import (
	"strings"
	"testing"
	"time"

	"chronik/internal/base/testkit"
)

// FuzzArguments parses the key=value pairs of --config, --reference and similar flags, and the positions of
// 'group reset --to'.
func FuzzArguments(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add("2026-12-24T18:00")
	f.Add("7d")
	f.Add("retention.ms=1")
	f.Add("=")
	f.Add("money.proto=:.eu:money:1")
	f.Fuzz(func(t *testing.T, pair string) {
		defer testkit.Bound(t, len(pair))()
		now := time.Now()
		if at, err := parsePosition(pair, now); err == nil && (at.Offset < 0 || at.Name != "" && at.Name != pair) {
			t.Fatalf("%q became %+v", pair, at)
		}
		if ref, err := parseReference(pair); err == nil && (ref.Subject == "" || ref.Version == 0) {
			t.Fatalf("%q became %+v", pair, ref)
		}
		if kv, err := parseConfigs([]string{pair}); err == nil {
			for k, v := range kv {
				if k+"="+*v != pair && !strings.HasSuffix(k, ".ms") {
					t.Fatalf("%q became %q, %q", pair, k, *v)
				}
			}
		}
	})
}
