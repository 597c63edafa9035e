//go:build long

package cli

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// demo is a running demo.
type demo struct {
	t    *testing.T
	tmp  string // parent of the demo's directory
	cmd  *exec.Cmd
	out  *os.File // receives the output
	errs bytes.Buffer
	late *time.Timer
}

func startDemo(t *testing.T, args ...string) *demo {
	t.Helper()
	harness.Slot(t)
	exe := harness.Binary(t)
	r := &demo{t: t, tmp: t.TempDir()}
	out, err := os.Create(filepath.Join(t.TempDir(), "out"))
	if err != nil {
		t.Fatal(err)
	}
	r.out = out
	r.cmd = exec.Command(exe, append([]string{"demo", "--timeout", "3m"}, args...)...)
	r.cmd.Env = append(os.Environ(), "TMPDIR="+r.tmp)
	r.cmd.Stdout, r.cmd.Stderr = out, &r.errs
	if err := r.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	// The demo should end by itself. If it does not, its guard process kills the nodes.
	r.late = time.AfterFunc(200*time.Second, func() { _ = r.cmd.Process.Kill() })
	t.Cleanup(func() {
		_ = r.cmd.Process.Kill()
		_ = out.Close()
	})
	return r
}

func (r *demo) printed() string {
	b, err := os.ReadFile(r.out.Name())
	if err != nil {
		r.t.Fatal(err)
	}
	return string(b)
}

// eventually calls f every 20 ms until it returns nil.
func (r *demo) eventually(limit time.Duration, what string, f func() error) {
	r.t.Helper()
	limit = harness.Deadline(limit)
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for began := time.Now(); ; <-tick.C {
		err := f()
		if err == nil {
			return
		}
		if time.Since(began) > limit {
			r.t.Fatalf("%s: not within %v: %v\n%s%s", what, limit, err, r.printed(), r.errs.String())
		}
	}
}

// awaitFirstRecords waits until the demo has printed the number of its first records.
func (r *demo) awaitFirstRecords() {
	r.t.Helper()
	r.eventually(2*time.Minute, "demo", func() error {
		if !strings.Contains(r.printed(), " 150 records") {
			return errors.New("no records yet")
		}
		return nil
	})
}

// ends waits for the end of the demo and returns its exit code.
func (r *demo) ends() int {
	r.t.Helper()
	_ = r.cmd.Wait() // the exit code is checked instead
	if !r.late.Stop() {
		r.t.Errorf("the demo did not end by itself\n%s", r.printed())
	}
	return r.cmd.ProcessState.ExitCode()
}

// dir returns the directory of the demo, or "" if it does not exist.
func (r *demo) dir() string {
	found, err := filepath.Glob(filepath.Join(r.tmp, "chronik-demo-*"))
	if err != nil {
		r.t.Fatal(err)
	}
	return strings.Join(found, " ")
}

// noProcessLeft checks that no process has the demo's directory in its command line.
func (r *demo) noProcessLeft() error {
	lines, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil {
		return err
	}
	for _, f := range lines {
		if b, err := os.ReadFile(f); err == nil && bytes.Contains(b, []byte(r.tmp)) {
			return fmt.Errorf("%s runs: %q", filepath.Dir(f), b)
		}
	}
	return nil
}

// plain checks that the output has no control characters.
func (r *demo) plain() {
	r.t.Helper()
	for _, b := range []byte(r.printed()) {
		if b < ' ' && b != '\n' {
			r.t.Fatalf("control character %#x without a terminal: %q", b, r.printed())
		}
	}
}

// TestDemo checks that the demo succeeds and leaves no files or processes.
func TestDemo(t *testing.T) {
	t.Parallel()
	r := startDemo(t, "--json")
	if code := r.ends(); code != 0 || r.errs.Len() > 0 {
		t.Fatalf("exit code %d\n%s%s", code, r.printed(), r.errs.String())
	}
	var got struct {
		Verified     bool
		Seconds      float64
		Acknowledged int     `json:"records_acknowledged"`
		ReadBack     int     `json:"records_read_back"`
		Before       float64 `json:"p99_before_ms"`
		During       float64 `json:"p99_during_ms"`
		Error, Dir   string
		Digests      []struct{ SHA256 string }
		Returns      []struct {
			Disk      string
			OldID     uint64 `json:"replica_id_before"`
			NewID     uint64 `json:"replica_id_after"`
			Missing   int64  `json:"bytes_written_while_away"`
			Sent      int64  `json:"bytes_sent"`
			Reused    int64  `json:"bytes_reused"`
			Installed int    `json:"snapshots_installed"`
			Replayed  int    `json:"entries_replayed"`
			Source    int    `json:"source_node"`
			Seconds   float64
			P99       float64 `json:"p99_during_ms"`
			Updates   int     `json:"transfer_updates"`
			Backfill  demoBackfill
		}
	}
	if err := json.Unmarshal([]byte(r.printed()), &got); err != nil {
		t.Fatalf("%v: %s", err, r.printed())
	}
	t.Logf("%+v", got)
	if !got.Verified || got.Error != "" || got.Dir != "" {
		t.Errorf("%+v", got)
	}
	if got.ReadBack != got.Acknowledged || got.Acknowledged < 500 {
		t.Errorf("%d records were acknowledged, and %d read back", got.Acknowledged, got.ReadBack)
	}
	if min(got.Seconds, got.Before, got.During) <= 0 {
		t.Errorf("times %+v", got)
	}
	if len(got.Digests) != 3 || got.Digests[0].SHA256 == "" || got.Digests[0] != got.Digests[1] ||
		got.Digests[0] != got.Digests[2] {
		t.Errorf("digests %+v", got.Digests)
	}
	if len(got.Returns) != 2 || got.Returns[0].Disk != "intact" || got.Returns[1].Disk != "wiped" {
		t.Fatalf("returns %+v", got.Returns)
	}
	for _, ret := range got.Returns {
		updates := 5
		if ret.Missing < 20e6 { // a slow machine writes less in that time
			updates = 1
		}
		if ret.Installed != 1 || ret.Missing < 1e6 || ret.Sent < ret.Missing/2 {
			t.Errorf("%+v", ret)
		}
		if ret.Source == 0 || ret.Source == 3 {
			t.Errorf("the data came from node %d", ret.Source)
		}
		if ret.Updates < updates || ret.Seconds <= 0 || ret.P99 <= 0 {
			t.Errorf("%+v", ret)
		}
	}
	intact, wiped := got.Returns[0], got.Returns[1]
	// The demo writes 9.8 MB before the kill, or less if the machine is slow.
	if intact.OldID != intact.NewID || intact.Reused < 1e6 || intact.Sent > intact.Missing+2<<20 {
		t.Errorf("with its disk: %+v", intact)
	}
	if wiped.OldID == wiped.NewID || wiped.Reused != 0 || wiped.Sent < intact.Missing {
		t.Errorf("without its disk: %+v", wiped)
	}
	wiped.Backfill.check(t, wiped.Sent, wiped.Seconds)
	if dir := r.dir(); dir != "" {
		t.Errorf("%s is left", dir)
	}
	r.eventually(5*time.Second, "no process is left", r.noProcessLeft)
}

type demoBackfill struct {
	VotesAfter   float64 `json:"votes_after_seconds"`
	Missing      int64   `json:"bytes_missing"`
	Killed       int     `json:"killed_node"`
	Acknowledged int     `json:"records_acknowledged"`
	LongestWait  float64 `json:"longest_wait_ms"`
}

// check gets the bytes and the seconds of the whole return.
func (b demoBackfill) check(t *testing.T, sent int64, seconds float64) {
	t.Helper()
	if b.VotesAfter <= 0 || b.VotesAfter >= seconds || b.Missing > sent {
		t.Errorf("%d bytes in %.1f s, with the backfill %+v", sent, seconds, b)
	}
	if b.Missing == 0 && sent > 50e6 { // a slow machine writes less, and that may arrive before the demo looks
		t.Errorf("the node has voted only with all its %d bytes", sent)
	}
	if (b.Killed != 1 && b.Killed != 2) || b.Acknowledged == 0 || b.LongestWait <= 0 {
		t.Errorf("the second kill: %+v", b)
	}
}

// TestDemoNoticesDivergence changes bytes in the file of a replica, but not their checksum. Only the comparison
// of the replicas can find this.
func TestDemoNoticesDivergence(t *testing.T) {
	t.Parallel()
	r := startDemo(t)
	r.awaitFirstRecords()
	file := r.awaitSegment()
	forge(t, file)
	t.Logf("forged the first batch of %s", file)
	if code := r.ends(); code != 1 {
		t.Fatalf("exit code %d\n%s", code, r.printed())
	}
	golden(t, "demo", r.errs.String(), testkit.MaskValue(r.dir(), "<demo>"))
	if strings.Contains(r.printed(), "verified in") {
		t.Errorf("%s", r.printed())
	}
	r.plain()
	r.eventually(5*time.Second, "no process is left", r.noProcessLeft)
	if _, err := os.Stat(file); err != nil { // checked after the guard process has ended
		t.Errorf("what must be looked at is gone: %v", err)
	}
}

// awaitSegment returns the segment of node 2 once it has some batches. That node need not have acknowledged the first ones.
func (r *demo) awaitSegment() (found string) {
	r.t.Helper()
	r.eventually(time.Minute, "node 2 has a megabyte of records", func() error {
		files := testkit.Must(filepath.Glob(filepath.Join(r.dir(), "node-2", "replicas", "*", "g*", "*.seg")))
		for _, found = range files {
			if st, err := os.Stat(found); err == nil && st.Size() >= 1<<20 {
				return nil
			}
		}
		return fmt.Errorf("not in %v", files)
	})
	return found
}

// forge changes the last value in the first batch of a segment, so that its checksum stays right.
func forge(t *testing.T, name string) {
	t.Helper()
	f, err := os.OpenFile(name, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	var head [12]byte
	if _, err := io.ReadFull(f, head[:]); err != nil {
		t.Fatal(err)
	}
	b := make([]byte, binary.BigEndian.Uint32(head[8:]))
	if _, err := f.ReadAt(b, 12); err != nil {
		t.Fatal(err)
	}
	// Adding the polynomial of CRC-32C changes no checksum. That of a batch is at its byte 17, and covers the rest.
	for i, bits := range []byte{0xf1, 0x76, 0xec, 0x05, 0x01} {
		b[len(b)-10+i] ^= bits
	}
	if crc32.Checksum(b[9:], crc32.MakeTable(crc32.Castagnoli)) != binary.BigEndian.Uint32(b[5:]) {
		t.Fatalf("%s does not begin with a batch", name)
	}
	if _, err := f.WriteAt(b, 12); err != nil {
		t.Fatal(err)
	}
}

// TestDemoStopped stops the demo in different ways. No process and no file may be left.
func TestDemoStopped(t *testing.T) {
	t.Parallel()
	for _, sig := range []syscall.Signal{syscall.SIGINT, syscall.SIGKILL} {
		t.Run(sig.String(), func(t *testing.T) {
			r := startDemo(t)
			r.awaitFirstRecords()
			if err := r.cmd.Process.Signal(sig); err != nil {
				t.Fatal(err)
			}
			code := r.ends()
			if sig == syscall.SIGINT {
				if code != 1 {
					t.Errorf("exit code %d, %q", code, r.errs.String())
				}
				golden(t, "demo", r.errs.String())
			}
			r.plain()
			r.eventually(5*time.Second, "nothing is left", func() error {
				if dir := r.dir(); dir != "" {
					return fmt.Errorf("%s is left", dir)
				}
				return r.noProcessLeft()
			})
		})
	}
}
