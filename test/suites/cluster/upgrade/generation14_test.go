//go:build long

package upgrade

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/test/lib/harness"
)

const (
	// floodProducers write one record each. With maxProducerIDs, the last ones are short-lived.
	floodProducers = 140
	maxProducerIDs = "node.max_producer_ids=240"
	// burstRecords are written in bursts of burstSize, so that their batches wait for the disk together.
	burstRecords, burstSize = 160, 20
)

// generation14Topics have the topic settings of generation 14.
var generation14Topics = map[string]string{
	"preferring": "leader.racks=rack-1",
	"validated":  "confluent.value.schema.validation=true",
	"delayed":    "share.deliver.at.enable=true",
}

// TestFixtureOfGeneration14 writes a site with the formats that release 0.7 has added, or checks all that are kept:
// version 11 of the Image, version 8 of a partition's state, version 3 of the raftlog, entries that forget producers,
// an open and a closed redrive ticket, and the hold of an upgrade. The entries for a wiped node and for maintenance
// need several nodes. cluster/metadata/testdata has those commands.
func TestFixtureOfGeneration14(t *testing.T) {
	if *write != "" {
		s := site(t.TempDir())
		writeGeneration14(t, programOf(t, *write), s)
		s.removeBallast(t)
		testkit.NoErr(t, pack(string(s), filepath.Join("testdata", "generation14", *write+".tar.gz")))
	}
	kept, err := filepath.Glob("testdata/generation14/*.tar.gz")
	if err != nil || len(kept) == 0 {
		t.Fatalf("no fixtures: %v", err)
	}
	for _, name := range kept {
		t.Run(filepath.Base(name), func(t *testing.T) {
			t.Parallel()
			s := keptSite(t, name)
			checkGeneration14Files(t, s)

			restored := start(t, restore(t, harness.Binary(t), s.url()), slices.Concat(roomyLog, keepOffsets)...)
			restored.checkGeneration14(t)
			restored.Kill()

			// The bursts came after the backup, so the node has them only from its raftlog.
			p := start(t, s.data(), s.generation14Settings()...)
			p.checkGeneration14(t)
			p.checkRecords(t, "bursts", burstRecords, burstValue)
			if log := p.Log(); strings.Contains(log, "level=ERROR") || strings.Contains(log, "quarantined") {
				t.Error("the node has logged an error")
			}
		})
	}
}

// generation14Settings keep the node from writing checkpoints and backups by itself.
func (s site) generation14Settings() []string {
	return slices.Concat(s.settings(), keepOffsets, []string{
		"--set", "raftlog.max_bytes=32MiB", "--set", "snapshot.threshold_entries=10000", "--set", maxProducerIDs,
		"--set", "object_store.upload_interval=1h", "--set", "raftlog.write_once_bytes=64KiB",
		"--set", "node.rack=rack-1",
	})
}

func burstValue(n int) string { return largeValue(n)[:40<<10] }

func writeGeneration14(t *testing.T, exe string, s site) {
	p := startBuild(t, exe, s.data(), s.generation14Settings()...)
	o := operator{t: t, exe: exe, bootstrap: p.Kafka}
	const create = "topic create --partitions=1 --config=retention.ms=-1 "
	for topic, setting := range generation14Topics {
		o.do(create + topic + " --config=" + setting)
	}
	o.do("group alter paused --config share.delivery.delay.ms=1000")
	o.do("cluster upgrade hold")

	// A retry that cannot write its batch leaves the ticket open.
	o.do(create + "dlq.jobs --config=errors.deadletterqueue.group.enable=true")
	for _, topic := range []string{"closed", "open"} {
		o.do("group alter " + topic + "-share --config=errors.deadletterqueue.topic.name=dlq.jobs")
		p.groups(t, topic).write()
		o.await(`"rejected": true`, "group dead-letters --json "+topic+"-share")
	}
	o.do("topic alter open --config=max.message.bytes=80")
	if out, err := o.run("group redrive --all open-share"); err == nil {
		t.Fatalf("the retry has succeeded: %s", out)
	}
	o.do("topic alter open --config=max.message.bytes=1000000")

	o.do(create + "flooded")
	o.do(create + "bursts")
	for n := range floodProducers {
		cl := p.client(t, kgo.DefaultProduceTopic("flooded"), kgo.ProducerLinger(0))
		testkit.NoErr(t, cl.ProduceSync(t.Context(), kgo.StringRecord(value(n))).FirstErr())
		cl.Close()
	}
	expiry := []kadm.AlterConfig{{Name: "producer.id.expiration.ms", Value: new("60000")}}
	testkit.NoErr(t, testkit.Must(kadm.NewClient(p.client(t)).AlterBrokerConfigs(t.Context(), expiry))[0].Err)
	o.do("group redrive --all closed-share") // its ticket expires after a minute
	o.do("backup now")

	p.writeBursts(t)
	p.awaitForgottenProducers(t)
	p.Kill()
}

func (p *process) writeBursts(t *testing.T) {
	// Without idempotence, more batches are in flight. One connection keeps them in order.
	cl := p.client(t, kgo.DefaultProduceTopic("bursts"), kgo.ProducerLinger(0), kgo.ProducerBatchMaxBytes(50<<10),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.DisableIdempotentWrite(),
		kgo.MaxProduceRequestsInflightPerBroker(burstSize))
	var burst []*kgo.Record
	for n := range burstRecords {
		if burst = append(burst, kgo.StringRecord(burstValue(n))); len(burst) == burstSize {
			testkit.NoErr(t, cl.ProduceSync(t.Context(), burst...).FirstErr())
			burst = nil
		}
	}
}

// awaitForgottenProducers waits for the entry that removes the expired producers of the flood.
func (p *process) awaitForgottenProducers(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	for adm := kadm.NewClient(p.client(t)); ; time.Sleep(time.Second) {
		known := testkit.Must(adm.DescribeProducers(ctx, kadm.TopicsSet{"flooded": {0: {}}}))
		used := testkit.Must(harness.Metric(p.Admin, `chronik_broker_client_state_used{kind="producer_ids"}`))
		if len(known["flooded"].Partitions[0].ActiveProducers) == 0 && used == 0 {
			return
		}
	}
}

var placedBlocks = regexp.MustCompile(`blocks of entry \d+: (\d+) bytes at (\d+) `)

// checkGeneration14Files proves that the site has the formats for which it is kept.
func checkGeneration14Files(t *testing.T, s site) {
	t.Helper()
	states := func(replicas string) (blobs [][]byte) {
		for _, dir := range testkit.Must(filepath.Glob(filepath.Join(s.data(), "replicas", replicas, "g1"))) {
			if _, blob, err := checkpoint.Read(vfs.Default, dir); !errors.Is(err, checkpoint.ErrNoCheckpoint) {
				testkit.NoErr(t, err)
				blobs = append(blobs, blob)
			}
		}
		return blobs
	}
	for _, want := range []struct{ format, replicas, pattern string }{
		{"version 8 of a partition's state", "????????????????????????????????-*", `^\x08`},
		{"version 11 of the Image", "meta.*", `"version":11,`},
		{"the hold", "meta.*", "__chronik_upgrade_hold"},
		{"an open ticket", "offsets-*", `chronik-retry:\d{6}`},
		{"a closed ticket", "offsets-*", `chronik-retry:(\D|$)`},
	} {
		if !slices.ContainsFunc(states(want.replicas), regexp.MustCompile(want.pattern).Match) {
			t.Errorf("no checkpoint has %s", want.format)
		}
	}

	// Only version 3 refers to a part of a block.
	for _, file := range testkit.Must(filepath.Glob(filepath.Join(s.data(), "raftlog", "*.log"))) {
		for _, match := range placedBlocks.FindAllStringSubmatch(testkit.Must(run(t, "debug", "raftlog", file)), -1) {
			if testkit.Must(strconv.Atoi(match[1]))%4096 != 0 {
				return
			}
		}
	}
	t.Error("the raftlog refers to no shared block")
}

func (p *process) checkGeneration14(t *testing.T) {
	t.Helper()
	o := p.operator(t)
	p.checkRecords(t, "flooded", floodProducers, value)
	o.awaitUpgrade(func(u api.Upgrade) bool { return u.CanGoBackTo == "0.10" && u.ClusterVersion == 14 })
	exported := o.do("export")
	for _, setting := range generation14Topics {
		if name, _, _ := strings.Cut(setting, "="); !strings.Contains(exported, name) {
			t.Errorf("no topic has %s:\n%s", name, exported)
		}
	}
	if !strings.Contains(exported, "share.delivery.delay.ms") {
		t.Errorf("the group has lost its delay:\n%s", exported)
	}

	// Each rejected job is sent again once, whether its ticket was open or closed.
	for _, topic := range []string{"closed", "open"} {
		o.await("", "group redrive --all "+topic+"-share")
		o.awaitOutcome(topic+"-share", "retried")
		o.has(topic, fmt.Sprintf("%s %s %s %s %s %s %[4]s", value(0), value(1), value(2), value(3), value(4), value(5)))
	}
}
