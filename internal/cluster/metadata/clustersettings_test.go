package metadata

import (
	"bytes"
	"maps"
	"testing"
	"time"

	"chronik/internal/base/config"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/topicconfig"
)

// storeSettings returns the command of a node whose Image is current.
func (m *meta) storeSettings(values config.ClusterValues) *SetClusterSettings {
	_, index := m.img().StoredSettings()
	return &SetClusterSettings{Values: values, Replaces: index, Nodes: m.img().SettingsNodes()}
}

func keepFor(retention string) config.ClusterValues {
	return config.ClusterValues{"topic.retention": retention, "cluster.name": "shop"}
}

func wantRetention(t *testing.T, when string, img *Image, want time.Duration) {
	t.Helper()
	if got := img.ClusterSettings().Retention; got != want {
		t.Errorf("%s, topic.retention is %v, want %v", when, got, want)
	}
}

func TestStoredClusterSettings(t *testing.T) {
	const byDefault = 168 * time.Hour
	m := cluster(t, 2)
	m.must(m.storeSettings(keepFor("1h")))
	wantRetention(t, "at a lower cluster version", m.img(), byDefault)

	m.must(m.raise(true))
	outdated := m.storeSettings(keepFor("1h"))
	m.must(m.storeSettings(keepFor("2h")))
	m.must(outdated)
	wantRetention(t, "after a proposal from an old Image", m.img(), 2*time.Hour)

	outdated = m.storeSettings(keepFor("1h"))
	m.must(registration(3, 3, 0))
	m.must(outdated)
	wantRetention(t, "after a proposal without the file of a new node", m.img(), 2*time.Hour)

	if m.do(m.storeSettings(config.ClusterValues{"cluster.replication_factor": "1"})).Err == nil {
		t.Error("values are stored that are not valid together")
	}
	wantRetention(t, "after a checkpoint", testkit.Must(ReadImage(bytes.NewReader(encoded(t, m.img())))), 2*time.Hour)

	m.must(m.holdAt(feature.V010))
	if bytes.Contains(encoded(t, m.img()), []byte("cluster_settings")) {
		t.Error("release 0.10 cannot read the Image")
	}
}

func TestClusterSettingsOfAStartingNode(t *testing.T) {
	file := config.ClusterValues{"topic.retention": "1h", "oauth.groups": "roles", "oauth.missing_groups": "none"}
	m := cluster(t, 1)
	cache := NewNodeCache(file)
	m.sm.cache = cache
	m.must(m.raise(true))
	wantRetention(t, "during the start", cache.Image(), 0)
	if s := cache.Image().ClusterSettings(); s.GroupsClaim != "" || s.MissingGroups != "unknown" {
		t.Errorf("the file admits tokens: %+v", s.Named())
	}

	m.must(m.storeSettings(keepFor("2h")))
	wantRetention(t, "with an Image that may be old", cache.Image(), 0)
	cache.SetInterimSettings(file)
	wantRetention(t, "after the start", cache.Image(), 2*time.Hour)
	m.must(m.holdAt(feature.V010))
	wantRetention(t, "without stored values", cache.Image(), time.Hour)
}

func TestRecoveryKeepsTheClusterSettings(t *testing.T) {
	m := cluster(t, 3)
	m.must(m.raise(true))
	m.must(m.storeSettings(keepFor("2h")))
	for _, c := range []struct {
		id, name string
		nodes    int
	}{{"next", "shop", 3}, {ident.StagingID("12345678new"), "", 1}} {
		img := m.img().Recovered(Recovery{ClusterID: c.id, Index: 100, Node: 1, DirectoryID: ident.DirectoryID{9}})
		wantRetention(t, "in the cluster "+c.id, img, 2*time.Hour)
		if name, nodes := img.ClusterSettings().Name, img.SettingsNodes(); name != c.name || len(nodes) != c.nodes {
			t.Errorf("%s has the name %q, and the files of %v decide", c.id, name, nodes)
		}
	}
}

// TestTopicSettings: the cluster settings set the defaults of topics, and 0 means no limit.
func TestTopicSettings(t *testing.T) {
	if got := NewClusterSettings(nil).Topics; !maps.Equal(got, map[string]string{"min.insync.replicas": "2"}) {
		t.Errorf("without settings: %v", got)
	}
	set := NewClusterSettings(config.ClusterValues{
		"topic.retention": "36h", "topic.retention_bytes": "10GiB", "topic.segment_bytes": "16MiB",
		"topic.max_message_bytes":     "48MiB",
		"cluster.min_insync_replicas": "1",
	}).Topics
	v := topicconfig.Effective(set, nil, nil)
	want := v
	want.RetentionMs = 129600000
	want.RetentionBytes = 10 << 30
	want.SegmentBytes = 16 << 20
	want.MaxMessageBytes = topicconfig.MaxMessageBytes
	want.MinInsyncReplicas = 1
	if v != want {
		t.Errorf("%+v, want %+v", v, want)
	}
	set = NewClusterSettings(config.ClusterValues{"topic.retention": "0s", "topic.retention_bytes": "0"}).Topics
	if v := topicconfig.Effective(set, nil, nil); v.RetentionMs != -1 || v.RetentionBytes != -1 {
		t.Errorf("without a limit: %+v", v)
	}
	for name, value := range set {
		if _, err := topicconfig.Find(name).Normalize(value); err != nil {
			t.Error(err)
		}
	}
}
