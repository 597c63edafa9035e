package metadata

import (
	"bytes"
	"encoding/json"
	"flag"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/security/acl"
)

// writeImage stores an Image with every kind of line: go test ./internal/cluster/metadata -run TestKeptImages
// -write-image 4
var writeImage = flag.String("write-image", "", "write testdata/image-VERSION.jsonl")

var olderHeader = regexp.MustCompile(`^(\{"format":"chronik-metadata","version":)(?:[1-9]|1[0-3]),`)

// TestKeptImages reads the Images that earlier builds wrote. Each must have the same bytes when it is written again,
// except for a version below that of release 0.10.
func TestKeptImages(t *testing.T) {
	if *writeImage != "" {
		if err := os.WriteFile(filepath.Join("testdata", "image-"+*writeImage+".jsonl"), encoded(t, fullImage(t)),
			0o644); err != nil {
			t.Fatal(err)
		}
	}
	kept, err := filepath.Glob("testdata/image-*.jsonl")
	if err != nil || len(kept) == 0 {
		t.Fatalf("no kept images: %v", err)
	}
	for _, name := range kept {
		want, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		img, err := ReadImage(bytes.NewReader(want))
		want = olderHeader.ReplaceAll(want, []byte(`${1}14,`))
		if err != nil {
			t.Errorf("%s: %v", name, err)
		} else if got := encoded(t, img); !bytes.Equal(got, want) {
			t.Errorf("%s: written again, it is\n%s", name, got)
		}
	}
}

// TestKeptCommands reads commands and replies with all their fields, as earlier builds wrote them. Each must have the
// same bytes when it is written again, and need the same cluster version. A new command gets a new line at
// the end, and a new feature: nodes of earlier releases do not know the command.
func TestKeptCommands(t *testing.T) {
	lines, err := os.ReadFile("testdata/commands.jsonl")
	if err != nil {
		t.Fatal(err)
	}
	const released, releasedEntries = 36, 9 // the lines and the cluster version of release 0.6.0
	missing, n := maps.Clone(commands), 0
	for line := range bytes.Lines(lines) {
		n++
		var kept struct {
			Entries        feature.Version
			Command, Reply json.RawMessage
		}
		if err := json.Unmarshal(line, &kept); err != nil {
			t.Fatal(err)
		}
		cmd, err := Decode(kept.Command)
		if err != nil {
			t.Errorf("%s: %v", kept.Command, err)
			continue
		}
		if got, err := Encode(cmd); err != nil || !bytes.Equal(got, kept.Command) {
			t.Errorf("%s: written again, it is %s, %v", kept.Command, got, err)
		}
		if got := FeatureOf(cmd).Since(); got != max(kept.Entries, feature.Base.Since()) {
			t.Errorf("%s needs cluster version %d, and needed %d", cmd.Kind(), got, kept.Entries)
		}
		delete(missing, cmd.Kind())
		if kept.Entries > feature.Latest {
			t.Errorf("%s needs cluster version %d, which no cluster reaches", cmd.Kind(), kept.Entries)
		}
		_, ungated := cmd.(*SetClusterVersion)
		if _, founds := cmd.(*Genesis); n > released && kept.Entries <= releasedEntries && !ungated && !founds {
			t.Errorf("%s needs a cluster version above %d: nodes of 0.6.0 do not know it", cmd.Kind(), releasedEntries)
		}
		reply, err := DecodeReply(cmd.Kind(), kept.Reply)
		if err != nil {
			t.Errorf("%s: %v", kept.Reply, err)
			continue
		}
		if got, err := EncodeReply(reply); err != nil || !bytes.Equal(got, kept.Reply) {
			t.Errorf("%s: written again, it is %s, %v", kept.Reply, got, err)
		}
	}
	for kind := range missing {
		t.Errorf("testdata/commands.jsonl has no line for %s: add one with all fields at the end", kind)
	}
	if n < released {
		t.Errorf("testdata/commands.jsonl has %d lines, and had %d in release 0.6.0", n, released)
	}
}

// fullImage returns an Image with a move under way, one that waits, a cancelled one, a removed node, a node's settings,
// users, ACLs, a quota, a further listener, a mirror, settings of a consumer group, tiers, a topic with an origin,
// holds, a restored topic, a closed one, a cluster version, cluster settings, a fence, a partition that
// lacks replicas, and the default of the ACL mode.
func fullImage(t *testing.T) *Image {
	m := cluster(t, 5)
	m.must(&SetClusterVersion{ClusterVersion: ClusterVersion{18, 21, true}, Nodes: m.img().Nodes()})
	m.must(m.storeSettings(keepFor("90d")))
	m.must(alterScheduling("false"))
	m.must(&CreateCoordinators{ReplicationFactor: 1})
	m.must(&CreateTxnCoordinators{Partitions: 2, ReplicationFactor: 1})
	begun, waits, cancelled := m.placed("begun", 1, 2, 3), m.placed("waits", 1), m.placed("cancelled", 2)
	m.must(&RetireBroker{Node: 5, Forever: true})
	m.must(&AlterNodeConfigs{
		Resources: []AlterResource{
			{Type: ResourceBroker, Name: "3", Ops: []ConfigAlterOp{op(topicconfig.SendRate, OpSet, "5")}},
		},
	})
	m.place(begun.RaftGroup, 2, 3, 4)
	m.place(waits.RaftGroup, 2)
	m.place(cancelled.RaftGroup, 3)
	m.begin(begun.RaftGroup)
	m.begin(cancelled.RaftGroup)
	m.place(cancelled.RaftGroup)
	m.superuser("admin")
	m.must(&AlterUsers{
		Users: []UserChange{{Name: "CN=a,OU=ä\"<b>", Set: map[string]Verifier{"SCRAM-SHA-512": verifier(64)}}}, At: 7,
	})
	m.must(&AlterACLs{Create: []acl.ACL{allow("b", "orders"), allow("a", "orders")}, At: 8})
	m.must(&SetACLMode{Mode: ACLOn, At: 9})
	m.must(&AlterQuotas{
		Quotas: []QuotaChange{
			{
				Entity: map[string]string{QuotaUser: "a", QuotaClientID: ""},
				Limits: map[string]*float64{"request_percentage": new(12.5)},
			},
		},
	})
	m.must(&RevokeCertificates{Serials: []string{"ff", "1a"}, At: 10})
	m.must(&SetListeners{Node: 2, Listeners: []Listener{{"outside", "kafka-2.example.com", 9094}}})
	m.must(&PutMirror{Mirror{
		Name: "old", From: []string{"kafka1:9092"}, Cluster: "source", Login: true, Topics: []string{"*"},
		Resolve: map[string]string{"kafka1": "10.0.0.5"}, Exclude: []string{"tmp-*"}, Groups: []string{"*"},
		MaxRate:     11,
		GroupWaitMs: 12, Forward: true,
	}})
	if err := m.mirrored("orders", 0); err != nil {
		t.Fatal(err)
	}
	full := m.change("orders", CuttingOver)
	c := &full.Topics[0].Mirroring
	c.SourceID, c.Stopped, c.Ends = topicID(13), Stop{"refused", "a text"}, []int64{14, 15}
	c.Complete, c.CaughtUpAt, c.Promotion = true, 16, Promotion{17, "a failure", true, true, 0}
	m.must(full)
	m.configure("billing \"ä\"", op("share.auto.offset.reset", OpSet, "earliest"), op("of.a.later.release", OpSet, "1"))
	m.must(&SetObjectStore{ID: "store-1"})
	if err := m.create(cloneOf(m.img().Topic("begun"), "c")); err != nil {
		t.Fatal(err)
	}
	branch := &Branch{From: "first", At: 22, Run: "A", Seen: map[string]uint64{"first": 23}, Copy: true, Ousted: true}
	m.must(&AdvanceFence{Token: Token{1, "B", "C"}, Folder: "first.abcdef", Branch: branch})
	img := *m.img()
	img.Tiers.Ancestors = []string{"second", "first"}
	w := newWork(img.WithHolds(RestoreInfo{From: "second", At: 20, BackupAt: 19}))
	restored := &CreateTopics{Topics: []NewTopic{restoreOf(img.Topic("waits"))}}
	restored.Topics[0].Name = "restored"
	growing := &CreateTopics{Topics: []NewTopic{
		{Name: "growing", ID: topicID(99), Partitions: 1, ReplicationFactor: 5, ClampReplication: true},
	}}
	for _, c := range []Command{restored, growing, &CloseTopic{Topic: waits.TopicID}} {
		if _, err := w.apply(c); err != nil {
			t.Fatal(err)
		}
	}
	w.setACLDefault(ACLDefault{New: true, Pending: true, OpenNodes: nodes(2), Declined: true})
	return w.done()
}
