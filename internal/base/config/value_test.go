package config

import (
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"chronik/internal/base/testkit"
)

// asUTF16 returns text as Notepad saves it with the encoding "UTF-16 LE".
func asUTF16(text string) string {
	b := []byte("\xff\xfe")
	for _, u := range utf16.Encode([]rune(text)) {
		b = append(b, byte(u), byte(u>>8))
	}
	return string(b)
}

// TestEncodings loads a file in the encodings of Windows programs.
func TestEncodings(t *testing.T) {
	text := strings.ReplaceAll("# Zürich\n[node]\nid = 7\nrack = 'é'\n", "\n", "\r\n")
	for name, file := range map[string]string{
		"UTF-8 with a mark": "\ufeff" + text, "UTF-16": asUTF16(text),
	} {
		if c, err := load(t, file, nil, nil); err != nil || c.Node.ID != 7 || c.Node.Rack != "é" {
			t.Errorf("%s: %+v, %v", name, c, err)
		}
	}
}

// TestQuotes checks that all settings ignore quotes and blanks around a value from each source.
func TestQuotes(t *testing.T) {
	c, err := load(t, "[node]\nrack = ' r1\u00a0'\n", []string{
		`CHRONIK_NODE_DATA_DIR="/data"`, `CHRONIK_NODE_ID='3'`, `CHRONIK_KAFKA_ADVERTISED=“broker-1” `,
		"CHRONIK_SNAPSHOT_INTERVAL=90s\r",
		"\ufeffCHRONIK_TOPIC_AUTO_CREATE=\"false\"", `CHRONIK_OBJECT_STORE_URL=""`,
		`CHRONIK_CLUSTER_PEERS="1@a:1; 3@127.0.0.1:2"`, `CHRONIK_RAFT_LISTEN=a:2`,
	}, map[string]string{"log.level": " debug"})
	if err != nil {
		t.Fatal(err)
	}
	want := *c
	want.Node = Node{ID: 3, DataDir: "/data", Rack: "r1", ScrubInterval: c.Node.ScrubInterval}
	want.Node.EraseWithin = c.Node.EraseWithin
	want.Kafka.Advertised, want.Snapshot.Interval = "broker-1:9092", 90*time.Second
	want.file.AutoCreateTopics, want.ObjectStore.URL, want.Log.Level = false, "", "debug"
	if !reflect.DeepEqual(c, &want) || len(c.Cluster.Peers) != 2 {
		t.Errorf("%+v", c)
	}
}

// TestQuotedDirectory checks that a node does not start without its data if an earlier version took the quotes for a
// part of the path.
func TestQuotedDirectory(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.Mkdir(`"data"`, 0o700); err != nil {
		t.Fatal(err)
	}
	_, err := load(t, "", []string{`CHRONIK_NODE_DATA_DIR="data"`}, nil)
	testkit.GoldenErr(t, "a directory with quotes", err)
}

func TestList(t *testing.T) {
	for in, want := range map[string][]string{
		"":               {""},
		"a:1":            {"a:1"},
		"a:1, b:2":       {"a:1", "b:2"},
		"a:1;\u00a0b:2":  {"a:1", "b:2"},
		"a:1\r\nb:2\r\n": {"a:1", "b:2", ""},
	} {
		if got := List(in); !slices.Equal(got, want) {
			t.Errorf("%q: %q", in, got)
		}
	}
}
