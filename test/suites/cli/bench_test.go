//go:build long

package cli

import (
	"encoding/json"
	"strings"
	"testing"

	"chronik/test/lib/harness"
)

// TestBenchLimit checks the JSON fields of 'chronik bench limit', which scripts read.
func TestBenchLimit(t *testing.T) {
	t.Parallel()
	exe := harness.Binary(t)
	bench := func(t *testing.T, args ...string) result {
		t.Helper()
		return run(t, exe, nil, nil, append([]string{"bench", "limit"}, args...)...)
	}
	type loop struct {
		BytesPerSecond float64 `json:"bytes_per_second"`
		P50            float64 `json:"fdatasync_p50_us"`
		P99            float64 `json:"fdatasync_p99_us"`
		Rounds         int     `json:"rounds"`
		CPU            float64 `json:"cpu_seconds_per_gb"`
	}
	type process struct {
		loop
		Single *loop   `json:"single_write"`
		TCP    float64 `json:"loopback_tcp_bytes_per_second"`
		CRC    float64 `json:"crc32c_bytes_per_second"`
		Copy   float64 `json:"memory_copy_bytes_per_second"`

		TCPCPU  float64 `json:"loopback_tcp_cpu_seconds_per_gb"`
		CRCCPU  float64 `json:"crc32c_cpu_seconds_per_gb"`
		CopyCPU float64 `json:"memory_copy_cpu_seconds_per_gb"`
	}
	// limit checks each process of a run. The runs share the machine, because their figures do not matter here.
	limit := func(name string, check func(process) bool, args ...string) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var ps []process
			r := bench(t, append([]string{
				"--json", "--dir", t.TempDir(), "--seconds", "0.1", "--bytes", "65536",
				"--processes", "2",
			}, args...)...)
			if err := json.Unmarshal([]byte(r.out), &ps); err != nil || len(ps) != 2 {
				t.Fatalf("%v: %+v", err, r)
			}
			for _, p := range ps {
				if !check(p) {
					t.Errorf("%+v", p)
				}
			}
		})
	}
	ran := func(l *loop) bool {
		return l != nil && min(l.BytesPerSecond, l.P50, l.CPU) > 0 && l.P99 >= l.P50 && l.Rounds > 0
	}
	limit("all parts", func(p process) bool {
		return ran(&p.loop) && ran(p.Single) && min(p.TCP, p.CRC, p.Copy) >= 1e6 &&
			min(p.TCPCPU, p.CRCCPU, p.CopyCPU) > 0
	})
	limit("only the loop", func(p process) bool {
		return ran(&p.loop) && p.Single == nil && max(p.TCP, p.CRC, p.Copy) == 0
	}, "--parts", "loop")
	limit("single write", func(p process) bool { // the older form of --parts single
		return ran(&p.loop) && p.Single == nil && p.TCP == 0
	}, "--single-write")
	out := bench(t, "--dir", t.TempDir(), "--seconds", "0.1", "--processes", "1", "--parts", "crc,copy").out
	if !strings.Contains(out, "PROCESS 1") || !strings.Contains(out, "CRC-32C") ||
		!strings.Contains(out, "memory copy") || strings.Contains(out, "fdatasync") {
		t.Errorf("table: %s", out)
	}
	for _, args := range [][]string{
		{"--parts", "disk"}, {"--parts", ""}, {"--processes", "0"}, {"--bytes", "0"}, {"--seconds", "0"},
	} {
		if r := bench(t, args...); r.code != 2 {
			t.Errorf("%v: exit code %d, %s", args, r.code, r.errs)
		}
	}
}
