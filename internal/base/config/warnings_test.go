package config

import (
	"fmt"
	"testing"

	"chronik/internal/base/testkit"
)

// TestWarnings: a start warns of addresses that the other nodes, or commands on other machines, probably do not reach.
func TestWarnings(t *testing.T) {
	const far = "1@far-1:9192,2@far-2:9192"
	const near = "1@127.0.0.1:9192,2@127.0.0.1:9193"
	const numbers = "1@10.0.0.1:9192,2@10.0.0.2:9192"
	for _, c := range []struct {
		set   map[string]string
		warns bool
	}{
		{set: nil},
		{set: map[string]string{"snapshot.max_bytes_per_second": "20"}, warns: true},
		{set: map[string]string{"snapshot.max_bytes_per_second": "20MB"}},
		{set: map[string]string{"raft.max_inflight_bytes": "64KiB"}, warns: true},
		{set: map[string]string{"raft.max_inflight_bytes": "1MiB"}},
		{set: map[string]string{"cluster.peers": near}},
		{set: map[string]string{"cluster.peers": far}, warns: true},
		{set: map[string]string{"cluster.peers": far, "admin.listen": "10.0.0.1:9292"}},
		{set: map[string]string{"cluster.peers": far, "admin.listen": ":9292"}},
		{set: map[string]string{"cluster.peers": far, "admin.advertised": "far-1"}},
		{
			set:   map[string]string{"cluster.peers": far, "admin.listen": ":9292", "admin.advertised": "localhost"},
			warns: true,
		},
		{set: map[string]string{"cluster.peers": near, "raft.listen": "127.0.0.1:9195"}, warns: true},
		{
			set:   map[string]string{"cluster.peers": far, "raft.listen": ":9195", "admin.listen": ":9292"},
			warns: true,
		},
		{set: map[string]string{"cluster.peers": far, "raft.listen": "10.0.0.1:9192", "admin.listen": ":9292"}},
		{set: map[string]string{"cluster.peers": numbers, "raft.listen": "10.0.0.1:9192", "admin.listen": ":9292"}},
		{
			set:   map[string]string{"cluster.peers": numbers, "raft.listen": "10.0.0.2:9192", "admin.listen": ":9292"},
			warns: true,
		},
	} {
		cfg, err := load(t, "", nil, c.set)
		if err != nil {
			t.Errorf("%v: %v", c.set, err)
			continue
		}
		got := cfg.Warnings()
		if !c.warns && len(got) == 0 {
			continue
		}
		if !c.warns || len(got) != 1 || got[0].Hint == "" {
			t.Fatalf("%v: the warnings are %v", c.set, got)
		}
		testkit.Golden(t, fmt.Sprint(c.set), got[0].Msg)
	}
}
