package config

import (
	"strings"
	"testing"
)

// TestWarnings: a start warns of addresses that the other nodes, or commands on other machines, probably do not reach.
func TestWarnings(t *testing.T) {
	const far = "1@far-1:9192,2@far-2:9192"
	const near = "1@127.0.0.1:9192,2@127.0.0.1:9193"
	const numbers = "1@10.0.0.1:9192,2@10.0.0.2:9192"
	admin, raft := "admin.listen is 127.0.0.1:9292, which only this machine reaches", "tells the other nodes to "+
		"connect to "
	for _, c := range []struct {
		set  map[string]string
		want string // empty: no warning
	}{
		{set: nil},
		{set: map[string]string{"snapshot.max_bytes_per_second": "20"}, want: "is only 20 bytes a second"},
		{set: map[string]string{"snapshot.max_bytes_per_second": "20MB"}},
		{set: map[string]string{"raft.max_inflight_bytes": "64KiB"}, want: "the node uses 1MiB"},
		{set: map[string]string{"raft.max_inflight_bytes": "1MiB"}},
		{set: map[string]string{"cluster.peers": near}},
		{set: map[string]string{"cluster.peers": far}, want: admin},
		{set: map[string]string{"cluster.peers": far, "admin.listen": "10.0.0.1:9292"}},
		{set: map[string]string{"cluster.peers": far, "admin.listen": ":9292"}},
		{set: map[string]string{"cluster.peers": far, "admin.advertised": "far-1"}},
		{
			set:  map[string]string{"cluster.peers": far, "admin.listen": ":9292", "admin.advertised": "localhost"},
			want: "admin.advertised (flag --set) is localhost:9292",
		},
		{set: map[string]string{"cluster.peers": near, "raft.listen": "127.0.0.1:9195"}, want: raft + "127.0.0.1:9192"},
		{
			set:  map[string]string{"cluster.peers": far, "raft.listen": ":9195", "admin.listen": ":9292"},
			want: raft + "far-1:9192",
		},
		{set: map[string]string{"cluster.peers": far, "raft.listen": "10.0.0.1:9192", "admin.listen": ":9292"}},
		{set: map[string]string{"cluster.peers": numbers, "raft.listen": "10.0.0.1:9192", "admin.listen": ":9292"}},
		{
			set:  map[string]string{"cluster.peers": numbers, "raft.listen": "10.0.0.2:9192", "admin.listen": ":9292"},
			want: raft + "10.0.0.1:9192",
		},
	} {
		cfg, err := load(t, "", nil, c.set)
		if err != nil {
			t.Errorf("%v: %v", c.set, err)
			continue
		}
		got := cfg.Warnings()
		if c.want == "" && len(got) == 0 {
			continue
		}
		if c.want == "" || len(got) != 1 || !strings.Contains(got[0].Msg, c.want) || got[0].Hint == "" {
			t.Errorf("%v: %v, want %q", c.set, got, c.want)
		}
	}
}
