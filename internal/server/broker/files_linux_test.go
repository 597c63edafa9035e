//go:build integration && !portable

package broker

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/client/adminapi"
	"chronik/internal/cluster/metadata"
	"chronik/internal/security/quota"
	"chronik/internal/storage/partition"
)

// withFiles returns a node on the real file system. Its topic t has one segment of about 400 KB, whose path is
// returned.
func withFiles(t *testing.T) (c *trio, segment string) {
	dir := t.TempDir()
	c = alone(t, testConfig(t, map[string]string{"node.data_dir": dir}), vfs.Default)
	c.serving(1)
	cl := client(t, c.config(1), kgo.DefaultProduceTopic("t"))
	for i := range uint64(20) {
		testkit.NoErr(t, cl.ProduceSync(t.Context(), kgo.SliceRecord(testkit.Noise(i, 20_000))).FirstErr())
	}
	for _, name := range testkit.Must(filepath.Glob(dir + "/replicas/*/*/*.seg")) {
		if testkit.Must(os.Stat(name)).Size() > 400_000 {
			segment = name
		}
	}
	return c, segment
}

// fetchAll asks for all records of t.
func (c *trio) fetchAll(version int16, isolation int8) *kmsg.FetchResponse {
	req, part := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	req.Version, req.IsolationLevel, part.PartitionMaxBytes = version, isolation, 1<<20
	req.Topics = []kmsg.FetchRequestTopic{{Topic: "t", Partitions: []kmsg.FetchRequestTopicPartition{part}}}
	conn := testkit.Must(c.env.Connect(c.config(1).Kafka.Listen))
	defer func() { _ = conn.Close() }()
	return testkit.Must(conn.Request(req)).(*kmsg.FetchResponse)
}

// A client gets the bytes of the file. After a bit of it was flipped it does not get that batch, although
// it was sent before.
func TestRecordsAreSentFromTheirFile(t *testing.T) {
	t.Parallel()
	const epochField = 15 // of the first batch; its CRC does not cover it
	for name, how := range map[string]struct {
		version   int16
		isolation int8
		at        int64
	}{
		"a record": {12, 0, 300_000}, "read_committed": {4, 1, 300_000}, "a leader epoch": {12, 0, epochField},
		"an old client": {3, 0, 300_000},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, segment := withFiles(t)
			want := testkit.Must(os.ReadFile(segment))
			got := c.fetchAll(how.version, how.isolation).Topics[0].Partitions[0]
			if len(got.RecordBatches) < 400_000 || (how.version >= 4 && !bytes.Equal(got.RecordBatches, want)) {
				t.Fatalf("error %d, and %d bytes for %d", got.ErrorCode, len(got.RecordBatches), len(want))
			}
			f := testkit.Must(os.OpenFile(segment, os.O_WRONLY, 0))
			_, err := f.WriteAt([]byte{want[how.at] ^ 1}, how.at)
			now := time.Now() // the kernel's own clock for files may be some milliseconds behind
			testkit.NoErr(t, errors.Join(err, f.Close(), os.Chtimes(segment, now, now)))
			got = c.fetchAll(how.version, how.isolation).Topics[0].Partitions[0]
			// The answer ends before the corrupt batch, and is an error if that is the first.
			if n := int64(len(got.RecordBatches)); n > how.at || (n == 0) != (got.ErrorCode != 0) {
				t.Errorf("error %d, and %d bytes", got.ErrorCode, len(got.RecordBatches))
			}
		})
	}
}

// Corruption that shows while a slow client takes a response is reported, although nobody asks again.
func TestLongCorruptionDuringAResponse(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	c, segment := withFiles(t)
	p := c.broker(1).Partition(c.parts(1).meta.Image().Topic("t").Partitions[0].RaftGroup)
	res := testkit.Must(p.Fetch(partition.Query{MaxBytes: 1 << 20, InFile: true}))
	defer res.Release()
	f := testkit.Must(os.OpenFile(segment, os.O_WRONLY, 0))
	time.Sleep(1100 * time.Millisecond) // the bytes are looked at once a second
	_, err := f.WriteAt([]byte("other bytes"), 300_000)
	testkit.NoErr(t, errors.Join(err, f.Close()))
	if _, _, err := res.Extent.File(); err == nil {
		t.Error("the response goes on")
	}
	eventually(t, "the raft worker takes the report", func() error {
		if n := c.logged("found corruption"); n != 1 {
			return fmt.Errorf("it is logged %d times", n)
		}
		return nil
	})
}

// Records in a file count for quotas and for the node's traffic.
func TestLongRecordsInFilesCount(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	c, _ := withFiles(t)
	eventually(t, "the history has the records", func() error {
		c.fetchAll(12, 0)
		time.Sleep(200 * time.Millisecond) // the history has a value each 10 s
		var h api.History
		if err := c.Get(1, "/v1/history", &h); err != nil {
			return err
		}
		if s := h.Nodes[0].Series["records_out"]; !slices.ContainsFunc(s, func(v float64) bool { return v > 1 }) {
			return errors.New("it has none")
		}
		return nil
	})
	testkit.Must(c.parts(1).controller.Submit(t.Context(), &metadata.AlterQuotas{Quotas: []metadata.QuotaChange{
		{Entity: map[string]string{"client-id": ""}, Limits: map[string]*float64{quota.ConsumerBytes: new(1_000.0)}},
	}}))
	// The first batch is sent whole, and has twice the bytes of a burst.
	if got := c.fetchAll(12, 0); got.ThrottleMillis == 0 {
		t.Error("the client need not pause")
	}
}

func TestRecordsInFilesCountForTheirTopic(t *testing.T) {
	t.Parallel()
	c, _ := withFiles(t)
	sent := int64(len(c.fetchAll(12, 0).Topics[0].Partitions[0].RecordBatches))
	var list adminapi.ClientList
	testkit.NoErr(t, c.Get(1, "/v1/clients?topic=t&request=Fetch", &list))
	if len(list.Clients) != 1 || list.Clients[0].BytesOut.Total != sent {
		t.Errorf("after %d bytes: %+v", sent, list)
	}
}
