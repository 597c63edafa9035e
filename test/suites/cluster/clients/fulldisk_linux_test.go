//go:build long

package clients

import (
	"context"
	"errors"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/test/lib/harness"
)

// TestFullDisk fills the small file system of a single node (needs root for a tmpfs).
func TestFullDisk(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("mounting a tmpfs needs root")
	}
	dir := t.TempDir()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=48m"); err != nil {
		t.Skipf("mounting a tmpfs: %v", err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) })
	node := harness.Run(t, harness.NewNode(t, harness.Binary(t), dir+"/data", "--set", "raftlog.file_bytes=1MiB",
		"--set", "raftlog.max_bytes=8MiB"))
	kafka := node.Kafka
	cl, err := kgo.NewClient(kgo.SeedBrokers(kafka), kgo.DefaultProduceTopic("t"), kgo.AllowAutoTopicCreation(),
		kgo.DisableIdempotentWrite(),
		kgo.RecordRetries(2), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	acked := 0
	produce := func(v []byte) error { return cl.ProduceSync(t.Context(), &kgo.Record{Value: v}).FirstErr() }
	value := []byte(strings.Repeat("0123456789abcdef", 16<<10)) // 256 KiB
	began := time.Now()
	for {
		err := produce(value)
		if errors.Is(err, kerr.KafkaStorageError) {
			break
		}
		if err == nil {
			acked++
		} else if acked > 0 {
			t.Fatalf("record %d: %v", acked, err)
		}
		if node.Ended() {
			t.Fatal("the node has ended")
		}
		if time.Since(began) > 60*time.Second {
			t.Fatal("the disk does not fill")
		}
	}
	t.Logf("refused after %d records of 256 KiB", acked)
	readBack(t, kafka, acked)
	if err := syscall.Mount("tmpfs", dir, "tmpfs", syscall.MS_REMOUNT, "size=256m"); err != nil {
		t.Fatal(err)
	}
	for deadline := time.Now().Add(10 * time.Second); ; {
		err := produce([]byte("after"))
		if err == nil {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("space has returned, but: %v", err)
		}
	}
	if node.Ended() {
		t.Error("the node ended by itself")
	}
}

func readBack(t *testing.T, kafka string, n int) {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(kafka), kgo.ConsumeTopics("t"),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for got := 0; got < n; {
		fs := cl.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatalf("read %d of %d records from a full disk", got, n)
		}
		got += fs.NumRecords()
	}
}
