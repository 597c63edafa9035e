package bench

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"chronik/internal/base/api"
	"chronik/internal/base/task"
	"chronik/internal/cli/bench/pagecache"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/devcluster"
	"chronik/internal/client/adminapi"
	"chronik/internal/storage/record"
)

// compactedTopic is the topic that is compacted.
const compactedTopic = "compacted"

// measure compacts one partition of this size on a new cluster.
func (f *compactFlags) measure(ctx context.Context, size int64, progress io.Writer) (r compactResult, err error) {
	b, err := startCluster(ctx, devcluster.TempDir(f.dir, "bench-compact"), f.nodes, f.set...)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, b.Stop()) }()
	cl, err := b.client()
	if err != nil {
		return r, err
	}
	defer cl.Close()
	adm := kadm.NewClient(cl)
	// The topic is not compacted yet, so that the cleaner leaves it alone.
	created, err := adm.CreateTopic(ctx, 1, int16(f.nodes), map[string]*string{
		"cleanup.policy": kadm.StringPtr("delete"), "retention.ms": kadm.StringPtr("-1"),
		"segment.bytes": kadm.StringPtr(bytesOf(f.segment)),
	}, compactedTopic)
	if err != nil {
		return r, err
	}
	fmt.Fprintf(progress, "writing %d MB\n", size/1e6)
	if r.Records, err = f.write(ctx, b, size); err != nil {
		return r, err
	}
	// New processes have no memory left over from the writing.
	if err := errors.Join(b.StopAll(), b.StartAll()); err != nil {
		return r, err
	}
	if err := b.WaitReady(ctx, io.Discard, 5*time.Minute); err != nil {
		return r, err
	}
	err = f.pass(ctx, b, adm, created.ID, &r, progress)
	return r, err
}

func bytesOf(size string) string {
	n, _ := parsedSize(size)
	return strconv.FormatInt(n, 10)
}

// pass compacts the partition and measures it.
func (f *compactFlags) pass(
	ctx context.Context, b *cluster, adm *kadm.Client, id kadm.TopicID, r *compactResult, progress io.Writer,
) (err error) {
	leaderID, err := b.leader(ctx, compactedTopic)
	if err != nil {
		return err
	}
	leader := b.node(leaderID)
	files := filepath.Join(leader.Dir, "replicas", hex.EncodeToString(id[:])+"-0.*", "g*", "*.seg")
	if _, err := pagecache.Drop(b.Dir()); err != nil {
		return err
	}
	began, used := time.Now(), cpuOf(os.Getpid())
	if r.Bytes, err = readAndCheck(files); err != nil {
		return err
	}
	r.Read, r.ReadCPU = time.Since(began).Seconds(), cpuOf(os.Getpid())-used
	l, err := f.startBeside(ctx, b)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.end(ctx)) }()
	if f.rate > 0 && !task.Sleep(ctx, f.quiet) {
		return ctx.Err()
	}
	if _, err := pagecache.Drop(b.Dir()); err != nil {
		return err
	}
	quietUntil := l.now()
	fmt.Fprintf(progress, "compacting %d MB\n", r.Bytes/1e6)
	// With this ratio, the cleaner starts no pass by itself. So the measured pass covers the whole partition.
	compacted := []kadm.AlterConfig{
		{Name: "cleanup.policy", Value: kadm.StringPtr("compact")},
		{Name: "min.cleanable.dirty.ratio", Value: kadm.StringPtr("1")},
	}
	if _, err := adm.AlterTopicConfigs(ctx, compacted, compactedTopic); err != nil {
		return err
	}
	profiled := startProfile(ctx, leader, max(1, int(2*r.Read)), f.profile)
	idle, cpu := residentPeak(leader.PID), cpuOf(leader.PID)
	last, err := compactNow(ctx, leader)
	if err != nil {
		return err
	}
	r.CPU, r.Memory = cpuOf(leader.PID)-cpu, residentPeak(leader.PID)-idle
	r.Before, r.During = l.between(window{0, quietUntil}).P99, l.between(window{quietUntil, l.now()}).P99
	r.Pass, r.Ratio = last.TookSeconds, last.TookSeconds/max(r.Read, 1e-9)
	r.Left = r.Bytes - last.BytesBefore + last.BytesAfter
	return profiled()
}

// readAndCheck reads segment files and checks their checksums. It returns their size.
func readAndCheck(pattern string) (total int64, err error) {
	names, err := filepath.Glob(pattern)
	if err != nil || len(names) == 0 {
		return 0, errors.Join(fmt.Errorf("no files %s", pattern), err)
	}
	buf := make([]byte, 4<<20)
	for _, name := range names {
		n, err := checkFile(name, buf)
		if err != nil {
			return 0, fmt.Errorf("%s: %w", name, err)
		}
		total += n
	}
	return total, nil
}

// checkFile reads a file up to its end, or to the unused bytes behind its last batch.
func checkFile(name string, buf []byte) (size int64, err error) {
	f, err := os.Open(name)
	if err != nil {
		return 0, err
	}
	defer func() { _ = f.Close() }()
	have := 0
	for {
		n, err := io.ReadFull(f, buf[have:])
		have += n
		at := 0
		for {
			_, batch, perr := record.ParseBatch(buf[at:have])
			if perr != nil {
				break
			}
			at += batch
		}
		size += int64(at)
		switch {
		case errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF):
			return size, nil
		case err != nil:
			return 0, err
		case at == 0:
			return size, nil
		}
		have = copy(buf, buf[at:have])
	}
}

// compactNow has the leader run a pass and returns its figures.
func compactNow(ctx context.Context, leader *devcluster.Node) (*api.CompactionPass, error) {
	// the node may not know the new policy yet
	for end := time.Now().Add(30 * time.Second); ; time.Sleep(50 * time.Millisecond) {
		req := adminapi.CompactTopic{Topic: compactedTopic, Wait: true}
		all, err := connect.Ask(ctx, api.Node{Admin: leader.Admin}, req)
		switch {
		case err == nil && len(all.Partitions) == 1 && all.Partitions[0].Last != nil:
			return all.Partitions[0].Last, nil
		case err == nil && len(all.Partitions) == 1 && all.Partitions[0].State == api.CompactionFailed:
			return nil, errors.New(all.Partitions[0].Reason)
		case time.Now().After(end) || ctx.Err() != nil:
			return nil, errors.Join(errors.New("no pass has run"), err)
		}
	}
}

// startProfile takes a CPU profile of a node for some seconds, if file is not empty. The returned function waits for
// its end.
func startProfile(ctx context.Context, n *devcluster.Node, seconds int, file string) (wait func() error) {
	if file == "" {
		return func() error { return nil }
	}
	done := make(chan error, 1)
	go func() {
		data, err := n.Get(ctx, fmt.Sprint("/debug/pprof/profile?seconds=", seconds))
		if err == nil {
			err = os.WriteFile(file, data, 0o644)
		}
		done <- err
	}()
	return func() error { return <-done }
}

// cpuOf returns the processor time of a process in seconds; 0 where /proc does not exist.
func cpuOf(pid int) float64 {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	_, rest, _ := strings.Cut(string(text), ") ")
	fields := strings.Fields(rest)
	if len(fields) <= 12 {
		return 0
	}
	user, _ := strconv.ParseFloat(fields[11], 64)
	system, _ := strconv.ParseFloat(fields[12], 64)
	return (user + system) / 100 // clock ticks
}

// residentPeak returns the highest resident memory of a process since the last call; 0 where /proc does not exist.
func residentPeak(pid int) int64 {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	_, rest, _ := strings.Cut(string(text), "VmHWM:")
	kib, _, _ := strings.Cut(strings.TrimSpace(rest), " ")
	n, _ := strconv.ParseInt(kib, 10, 64)
	// begins a new peak; without it, the result is only lower
	_ = os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", pid), []byte("5"), 0)
	return n << 10
}
