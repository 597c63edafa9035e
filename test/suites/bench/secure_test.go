//go:build bench

package bench

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// TestSecure measures the cost of ACLs and of TLS for clients. It starts two clusters of three nodes, one with TLS for
// clients, logins and ACLs, and one without. The load goes to one of them at a time.
func TestSecure(t *testing.T) {
	plain := harness.Start(t, harness.Options{Exe: *exe})
	// Without TLS between the nodes: only that for clients is measured.
	secure := harness.Start(t, harness.Options{Exe: *exe, Secure: true, Set: []string{"raft.tls=off"}})
	for _, c := range []*harness.Cluster{plain, secure} {
		c.Must("topic", "create", "few", "--partitions", "12")
		c.Must("topic", "create", "many", "--partitions", "1000")
	}
	file := filepath.Join(t.TempDir(), "bench.properties")
	testkit.NoErr(t, os.WriteFile(file, []byte(secure.Must("user", "create", "bench", "--print", "java")), 0o600))
	secure.Must("acl", "create", "--user", "bench", "--produce", "few", "--produce", "many")
	asUser := func(topic, bytes string) float64 {
		secure.LogIn(file)
		defer secure.LogIn(secure.ClientFile())
		return measureProduce(secure, topic, "--bytes", bytes).BytesPerSecond
	}
	withACLs := func(mode string) func() float64 {
		return func() float64 {
			secure.Must("acl", "mode", mode)
			return asUser("many", "100")
		}
	}
	fmt.Println("| throughput | without | with | ratio, median of pairs | lowest, highest |\n|---|---:|---:|---:|---:|")
	comparePairs("ACLs, 100 B, 1,000 partitions", withACLs("off"), withACLs("on"))
	comparePairs("TLS for clients, 1 KiB, 12 partitions",
		func() float64 { return measureProduce(plain, "few", "--bytes", "1024").BytesPerSecond },
		func() float64 { return asUser("few", "1024") })
}

// comparePairs measures pairs in turn, each second one in the other order, after one pair that does not count.
func comparePairs(name string, without, with func() float64) {
	var before, after, ratios []float64
	for i := range *rounds + 1 {
		var w, v float64
		if i%2 == 0 {
			w, v = without(), with()
		} else {
			v, w = with(), without()
		}
		if i > 0 {
			before, after, ratios = append(before, w), append(after, v), append(ratios, v/w)
		}
	}
	fmt.Printf("| %s | %.1f MB/s | %.1f MB/s | %.2f | %.2f, %.2f |\n", name, median(before)/1e6, median(after)/1e6,
		median(ratios), slices.Min(ratios), slices.Max(ratios))
}
