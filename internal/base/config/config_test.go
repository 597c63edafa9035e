package config

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"chronik/internal/base/hint"
	"chronik/internal/base/testkit"
)

// load writes toml to a file and loads it. Errors contain the name chronik.toml.
func load(t testing.TB, toml string, env []string, flags map[string]string) (*Config, error) {
	t.Helper()
	file := ""
	if toml != "" {
		file = filepath.Join(t.TempDir(), "chronik.toml")
		if err := os.WriteFile(file, []byte(toml), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	c, err := Load(LoadOptions{File: file, Env: env, Flags: flags})
	var e *hint.Error
	if errors.As(err, &e) && file != "" {
		e.Msg = strings.ReplaceAll(e.Msg, filepath.Dir(file)+string(os.PathSeparator), "")
	}
	if err != nil && e == nil {
		t.Fatalf("%T is not a *hint.Error: %v", err, err)
	}
	return c, err
}

func TestDefaults(t *testing.T) {
	c, err := load(t, "", nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	want := &Config{
		Node: Node{ID: 1, DataDir: "data", ScrubInterval: 7 * 24 * time.Hour, EraseWithin: 24 * time.Hour},
		Kafka: Kafka{
			Listen: "127.0.0.1:9092", Advertised: "127.0.0.1:9092", MaxFetchSessions: 1000,
			YieldBytesPerSecond: 64 << 20,
			Security:            "plaintext", ClientCert: "none",
			ConnectionOverrides: []string{},
			Mechanisms:          []string{"SCRAM-SHA-256", "SCRAM-SHA-512"},
		},
		Raft: Raft{
			Listen:            "127.0.0.1:9192",
			ElectionTimeout:   time.Second,
			HeartbeatInterval: 100 * time.Millisecond,
			Quiesce:           true,
			MaxInflightBytes:  16 << 20,
			TLS:               "off",
			Names:             []string{},
		},
		Auth: Auth{Principal: "DEFAULT"},
		OAuth: OAuth{
			Principal: "sub", Scopes: []string{"openid", "profile", "email"}, SessionLength: 8 * time.Hour,
			AudienceClaim: "aud", Audiences: []string{}, OtherIssuers: []string{},
			Superusers: []string{},
		},
		Admin:   Admin{Listen: "127.0.0.1:9292", Security: "open"},
		Cluster: Cluster{DemoteDegradedNodes: true},
		Snapshot: Snapshot{
			ThresholdEntries:    10000,
			ThresholdBytes:      64 << 20,
			Interval:            time.Hour,
			KeepEntries:         1000,
			HoldBytes:           64 << 20,
			Compression:         "zstd",
			MaxConcurrent:       2,
			YieldBytesPerSecond: 16 << 20,

			YieldPartitionsPerSecond: 10,
		},
		ObjectStore: ObjectStore{CacheBytes: 128 << 20},
		Raftlog:     Raftlog{MaxBytes: 512 << 20, FileBytes: 64 << 20, WriteOnceBytes: 96 << 10},
		Group:       Group{Partitions: 8, InitialRebalanceDelay: 500 * time.Millisecond},
		Txn:         Txn{Partitions: 8},
		file: ClusterSettings{
			ReplicationFactor: 3, MinReplication: 1, MinInsyncReplicas: 2, BalanceLeaders: true, BalanceRacks: true,
			Backfill: true, BackfillAboveBytes: 1 << 20, BackupKeep: 24 * time.Hour, BackupCount: 3,
			StoreGrace: time.Hour, MissingGroups: "unknown", OffsetsRetention: 7 * 24 * time.Hour,
			GroupNumbers: c.file.GroupNumbers, RackAwareTags: []string{}, DeadLetterPrefix: "dlq.",
			TxnMaxTimeout: 15 * time.Minute, TxnIDRetention: 7 * 24 * time.Hour, AutoCreateTopics: true,
			DefaultPartitions: 1, Retention: 7 * 24 * time.Hour, SegmentBytes: 1 << 30, MaxMessageBytes: 1048588,
		},
		Log: Log{Level: "info", Format: "text", Cleaner: Cleaner{
			Enable: true, Threads: 1, Backoff: 15 * time.Second, DedupeBuffer: 128 << 20, IOBuffer: 512 << 10,
		}},
	}
	for _, got := range []*Config{c, Default()} {
		got.origins = nil
		if !reflect.DeepEqual(got, want) {
			t.Errorf("got  %+v\nwant %+v", got, want)
		}
	}
}

const full = `
[node]
id = 2
data_dir = '/var/lib/chronik' # a comment
[kafka]
listen = "0.0.0.0:9092"
advertised = "broker-2"
[cluster]
peers = [ "1@n1:9192", "2@n2:9193",
  "3@n3:9192" ]
[snapshot]
threshold_entries = 1_000
threshold_bytes = 1048576
interval = "90s"
[raftlog]
max_bytes = "1GiB"
[topic]
auto_create = false
`

func TestFile(t *testing.T) {
	c, err := load(t, full, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	want := *c
	want.Node.ID, want.Node.DataDir = 2, "/var/lib/chronik"
	want.Raft.Listen, want.Raftlog.MaxBytes = ":9193", 1<<30
	want.Snapshot.ThresholdEntries, want.Snapshot.KeepEntries = 1000, 100
	want.Snapshot.ThresholdBytes, want.Snapshot.Interval = 1<<20, 90*time.Second
	want.file.AutoCreateTopics = false
	if !reflect.DeepEqual(c, &want) || c.AdvertisedAddr() != "broker-2:9092" {
		t.Errorf("%+v", c)
	}
	if len(c.Cluster.Peers) != 3 || c.Cluster.Peers[2] != (Peer{3, "n3:9192"}) {
		t.Errorf("peers %v", c.Cluster.Peers)
	}
}

func TestDottedAndInlineKeys(t *testing.T) {
	c, err := load(t, "node.id = 7\nkafka = { listen = \"localhost:1\" }\nsnapshot.keep_entries = \"auto\"\n", nil, nil)
	if err != nil || c.Node.ID != 7 || c.Kafka.Listen != "localhost:1" || c.Snapshot.KeepEntries != 1000 {
		t.Errorf("%+v, %v", c, err)
	}
}

// TestCleaner: the settings with Kafka's names are accepted in each form.
func TestCleaner(t *testing.T) {
	for _, toml := range []string{
		"[log.cleaner]\nthreads = 2\nbackoff.ms = 500\n",
		"[log]\ncleaner.threads = 2\ncleaner.backoff.ms = 500\n",
		"log.cleaner.threads = 2\n[log.cleaner.backoff]\nms = 500\n",
	} {
		c, err := load(t, toml, []string{"CHRONIK_LOG_CLEANER_DEDUPE_BUFFER_SIZE=1048576"},
			map[string]string{"log.cleaner.enable": "false"})
		if err != nil {
			t.Errorf("%q: %v", toml, err)
			continue
		}
		if cl := c.Log.Cleaner; cl.Threads != 2 || cl.Backoff != 500*time.Millisecond || cl.DedupeBuffer != 1<<20 ||
			cl.Enable {
			t.Errorf("%q: %+v", toml, cl)
		}
	}
}

func TestOrder(t *testing.T) {
	env := []string{
		"CHRONIK_NODE_ID=3", "CHRONIK_SNAPSHOT_THRESHOLD_ENTRIES=50", "CHRONIK_ADVERTISED_ADDR=alias:1",
		"CHRONIK_KAFKA_ADVERTISED=full:2", "HOME=/", "CHRONIK_BOOTSTRAP=x",
	}
	c, err := load(t, full, env, map[string]string{"node.id": "1", "snapshot.keep_entries": "7"})
	if err != nil {
		t.Fatal(err)
	}
	if c.Snapshot.ThresholdEntries != 50 || c.Snapshot.KeepEntries != 7 {
		t.Errorf("%+v", c.Snapshot)
	}
	if c.Node.ID != 1 || c.Kafka.Advertised != "full:2" || c.Node.DataDir != "/var/lib/chronik" {
		t.Errorf("%+v", c)
	}
	c, err = load(t, "", []string{"CHRONIK_KAFKA_ADVERTISED=full:2", "CHRONIK_ADVERTISED_ADDR=alias:1"}, nil)
	if err != nil || c.Kafka.Advertised != "full:2" {
		t.Errorf("the other order: %v, %v", c, err)
	}
	c, err = load(t, "", []string{"CHRONIK_ADVERTISED_ADDR=alias:1"}, nil)
	if err != nil || c.Kafka.Advertised != "alias:1" {
		t.Errorf("alias: %v, %v", c, err)
	}
}

// Variables from Kubernetes and the test harness are not settings and must be ignored.
func TestForeignEnvironment(t *testing.T) {
	for _, name := range []string{
		"CHRONIK_SERVICE_HOST", "CHRONIK_SERVICE_PORT", "CHRONIK_SERVICE_PORT_KAFKA", "CHRONIK_PORT",
		"CHRONIK_PORT_9092_TCP",
		"CHRONIK_PORT_9092_TCP_ADDR", "CHRONIK_HEADLESS_SERVICE_HOST", "CHRONIK_ADMIN_PORT_9292_TCP_PROTO",
		"CHRONIK_TEST_ANYTHING", "CHRONIK_SEED", "CHRONIK_BOOTSTRAP", "CHRONIK_CLIENT", "CHRONIK_REGISTRY",
		"CHRONIK_DEV_URL", "CHRONIK_DEV_DIR",
	} {
		if c, err := load(t, "", []string{name + "=tcp://10.0.0.1:9092"}, nil); err != nil {
			t.Errorf("%s: %v", name, err)
		} else if len(c.Warnings()) > 0 {
			t.Errorf("%s: %v", name, c.Warnings())
		}
	}
}

// txn.partitions has no effect yet, but files that set it must load.
func TestReservedSetting(t *testing.T) {
	if c, err := load(t, "[txn]\npartitions = 16\n", nil, nil); err != nil || c.Txn.Partitions != 16 {
		t.Errorf("%+v, %v", c, err)
	}
}

func TestMissingFile(t *testing.T) {
	_, err := Load(LoadOptions{File: "/nonexistent/chronik.toml"})
	var e *hint.Error
	if !errors.As(err, &e) || e.Msg != "cannot read the configuration: open /nonexistent/chronik.toml: no such file "+
		"or directory" {
		t.Errorf("%v", err)
	}
}

// The printed configuration must load as the same configuration.
func TestPrintLoads(t *testing.T) {
	c, err := load(t, full, []string{"CHRONIK_NODE_RACK=a \"b\" \\ \t c"}, map[string]string{"log.level": "debug"})
	if err != nil {
		t.Fatal(err)
	}
	var b bytes.Buffer
	if err := c.Print(&b); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"[object_store]\n", "id = 2                                           # ", "chronik.toml:3\n",
		"# environment CHRONIK_NODE_RACK\n",
		"level = \"debug\"                                  # flag --set\n",
		"hold_bytes = \"64MiB\"                             # default\n",
		"keep_entries = 100                               # from snapshot.threshold_entries\n",
		"listen = \":9193\"                                 # from cluster.peers\n",
	} {
		if !strings.Contains(b.String(), want) {
			t.Errorf("printed:\n%s\nwant %q in it", b.String(), want)
		}
	}
	again, err := load(t, b.String(), nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	c.origins, again.origins = nil, nil
	if !reflect.DeepEqual(c, again) {
		t.Errorf("got  %+v\nwant %+v", again, c)
	}
}

func TestRaftListenInACluster(t *testing.T) {
	for peers, want := range map[string]string{
		"1@far:9500,2@h:1":      ":9500",
		"1@127.0.0.1:9501":      "127.0.0.1:9501",
		"1@localhost:9502":      "localhost:9502",
		"2@127.0.0.1:9503":      "127.0.0.1:9192", // a node that joins
		"1@[2001:db8::1]:9504 ": ":9504",
	} {
		c, err := load(t, "", nil, map[string]string{"cluster.peers": peers})
		if err != nil || c.Raft.Listen != want {
			t.Errorf("%s: %v, %v; want %s", peers, c, err, want)
		}
	}
}

func TestAdvertisedForms(t *testing.T) {
	for set, want := range map[string]string{
		"h": "h:9092", "h:1": "h:1", "[::1]": "[::1]:9092", "[::1]:7": "[::1]:7", "10.1.2.3": "10.1.2.3:9092",
	} {
		c, err := load(t, "", nil, map[string]string{"kafka.advertised": set})
		if err != nil || c.AdvertisedAddr() != want {
			t.Errorf("%s: %v, %v; want %s", set, c, err, want)
		}
	}
}

func TestSizes(t *testing.T) {
	for text, want := range map[string]Size{
		"0": 0, "1": 1, "1B": 1, "1024": 1024, "1KiB": 1024, "1kib": 1024, "64MiB": 64 << 20, "64 MiB": 64 << 20,
		"512Mi": 512 << 20, "2Gi": 2 << 30,
		"1_000": 1000,
		"2GiB":  2 << 30, "3TiB": 3 << 40, "5KB": 5000, "5mb": 5_000_000, "1GB": 1e9, "1TB": 1e12,
	} {
		if got, err := ParseSize(text); err != nil || got != want {
			t.Errorf("%q: %d, %v; want %d", text, got, err, want)
		}
	}
	for _, text := range []string{
		"", "MiB", "1.5MiB", "-1", "1 2", "1PiB", "0x10", "9223372036854775808", "8388608TiB", "1,5GB", "1g",
	} {
		if got, err := ParseSize(text); err == nil {
			t.Errorf("%q: %d", text, got)
		}
	}
	rapid.Check(t, func(t *rapid.T) {
		want := Size(rapid.Int64Min(0).Draw(t, "size"))
		if got, err := ParseSize(want.String()); err != nil || got != want {
			t.Fatalf("%s: %d, %v", want, got, err)
		}
	})
}

func TestDistance(t *testing.T) {
	for _, tc := range []struct {
		a, b string
		want int
	}{
		{"", "", 0}, {"", "abc", 3}, {"abc", "", 3}, {"kitten", "sitting", 3}, {"entries", "entires", 1}, {
			"ab", "ba",
			1,
		}, {"node.id", "node.idd", 1},
	} {
		if got := distance(tc.a, tc.b); got != tc.want {
			t.Errorf("%q, %q: %d, want %d", tc.a, tc.b, got, tc.want)
		}
	}
}

// Every setting must be in the reference once, with its default.
func TestReference(t *testing.T) {
	ref := Reference()
	for _, s := range settings {
		if strings.Count(ref, "| `"+s.name+"` | ") != 1 {
			t.Errorf("%s is not in the reference once", s.name)
		}
		if !strings.HasSuffix(s.doc, ".") || s.values == "" {
			t.Errorf("%s has the values %q and the meaning %q", s.name, s.values, s.doc)
		}
	}
	_, example, _ := strings.Cut(ref, "```toml\n")
	example, _, ok := strings.Cut(example, "```")
	if !ok {
		t.Fatal("no example")
	}
	if _, err := load(t, example, nil, nil); err != nil {
		t.Errorf("the example does not load: %v", err)
	}
}

func TestStyleOfTheObjectStore(t *testing.T) {
	for style, accepted := range map[string]bool{"host": true, "path": true, "dns": false} {
		_, err := load(t, "", nil, map[string]string{"object_store.url": "s3://bucket?style=" + style})
		if (err == nil) != accepted {
			t.Errorf("style=%s: %v", style, err)
		}
	}
}

// No file may cause a panic, and every error must name a line.
func FuzzFile(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add(full)
	f.Add("a.b.c = {d = [1, {e = 2}]}\n[x]\n")
	f.Add("node = {id = 1}\n[node]\nid = 2")
	f.Add("[node]\nid = ")
	f.Fuzz(func(t *testing.T, toml string) {
		defer testkit.Bound(t, len(toml))()
		l := &loader{c: Default()}
		err := l.file("f", []byte(toml))
		var e *hint.Error
		if err != nil && (!errors.As(err, &e) || !strings.HasPrefix(e.Msg, "f:")) {
			t.Fatalf("%v", err)
		}
	})
}

// Any text in the environment and in flags must give either an error with a message, or a configuration that loads as
// the same one after printing.
func FuzzSettings(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add("CHRONIK_NODE_ID=2", "cluster.peers", "1@a:1,2@b:2")
	f.Add("CHRONIK_ADVERTISED_ADDR=host", "log.level", "debug")
	f.Add("CHRONIK_PORT_9092_TCP=x", "snapshot.keep_entries", "auto")
	f.Add("CHRONIK_OBJECT_STORE_URL=s3://b/p?x=%zz", "raftlog.max_bytes", "9_000 GiB")
	f.Add("PATH", "raft.election_timeout", "1h0m0s")
	f.Fuzz(func(t *testing.T, env, flag, value string) {
		defer testkit.Bound(t, len(env)+len(flag)+len(value))()
		c, err := Load(LoadOptions{Env: []string{env}, Flags: map[string]string{flag: value}})
		if err != nil {
			var e *hint.Error
			if !errors.As(err, &e) || e.Msg == "" {
				t.Fatalf("%T: %v", err, err)
			}
			return
		}
		again := map[string]string{}
		for i := range settings {
			again[settings[i].name] = settings[i].text(c)
		}
		b, err := Load(LoadOptions{Flags: again})
		if err != nil {
			t.Fatalf("%v of %q", err, again)
		}
		for i := range settings {
			if s := &settings[i]; s.text(b) != s.text(c) {
				t.Fatalf("%s: %q became %q", s.name, s.text(c), s.text(b))
			}
		}
	})
}
