package apply

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"unicode/utf16"

	"go.yaml.in/yaml/v3"

	"chronik/internal/base/testkit"
	"chronik/internal/cli/ui"
	"chronik/internal/cluster/topicconfig"
)

const examplePath = "testdata/chronik.yaml"

func example() string { return string(testkit.Must(os.ReadFile(examplePath))) }

func parseText(text string) (*File, error) {
	return parse("f", []byte(text), true, func(name string) ([]byte, error) { return os.ReadFile("testdata/" + name) })
}

func TestFilesAsPeopleSaveThem(t *testing.T) {
	clean := example()
	var wide []byte
	for _, unit := range utf16.Encode([]rune("\ufeff" + clean)) {
		wide = binary.LittleEndian.AppendUint16(wide, unit)
	}
	want := testkit.Must(parseText(clean))
	for name, text := range map[string]string{
		"byte-order mark": "\ufeff" + clean,
		"UTF-16":          string(wide),
		"CRLF":            strings.ReplaceAll(clean, "\n", "\r\n"),
		"CR":              strings.ReplaceAll(clean, "\n", "\r"),
		"blanks":          strings.ReplaceAll(clean, "\n", "  \n"),
		"tabs at the end": strings.ReplaceAll(clean, "\n", "\t\n"),
		"no last newline": strings.TrimSpace(clean),
		"milliseconds":    strings.NewReplacer("7d", "604800000", "1GiB", `"1073741824"`).Replace(clean),
		"documents":       strings.ReplaceAll(clean, "\n\n", "\n---\n"),
		"joined files":    strings.ReplaceAll(clean, "\n\n", "\n\n\ufeff"),
	} {
		if got, err := parseText(text); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: the file is read differently: %v", name, err)
		}
	}
	if s := want.topics[0].Settings; s["retention.ms"] != "604800000" || s["retention.bytes"] != "1073741824" {
		t.Errorf("settings: %v", s)
	}
}

func TestErrorsHaveLineAndCause(t *testing.T) {
	const setting, record = "topics:\n  a:\n    settings:\n      ", "topics:\n  a:\n    records:\n      - "
	bomb := "x-0: &a0 [x, x]\n"
	for i := range 60 {
		bomb += fmt.Sprintf("x-%d: &a%d [*a%d, *a%d]\n", i+1, i+1, i, i)
	}
	var transcript testkit.Transcript
	for _, text := range []string{
		"# nothing\n",
		"topics:\n",
		"topics:\n  a:\u00a0{}\n",
		"```yaml\ntopics: {}\n```\n",
		"acls:\n",
		"topics:\n  - name: a\n",
		"topcis: {}\n",
		"topics:\n  a:\n\tpartitions: 1\n  b: {}\n",
		"topics:\n  a:\n    partitions: 1\n\treplicas: 1\n",
		"topics:\n  a: {}\n  b: {}\n c: {}\n  d: {}\n",
		"topics:\n  a: {}\n  b: *c\n",
		"topics:\n  a: {}\n  \xe4: {}\n",
		"topics:\n  a: {}\n\x1a",
		"topics:\n  a: {}\n  a: {}\n",
		"topics:\n  a: {}\n---\ntopics:\n  a: {}\n",
		"topics:\n  a.b: {}\n  a_b: {}\n",
		"topics:\n  _schemas: {}\n",
		"topics:\n  a: {partitions: 0}\n  b: {replicas: x}\n",
		setting + "retention.ms:\n",
		setting + "retention.ms: 7 days\n",
		setting + "retention.ms: 500us\n",
		setting + "retention.ms: -1s\n",
		setting + "retension.ms: 1\n",
		setting + "retention.ms: !env DAYS\n",
		"settings: {retention.ms: 1}\n",
		"settings: {acl.mode: on}\n",
		record + "key: a\n",
		record + "value:\n",
		"topics:\n  a: {records: money.avsc}\n",
		"schemas:\n  a: {file: no.avsc}\n",
		"schemas:\n  a: {schema: {type: string}}\n",
		"schemas:\n  a: {schema: {type: record, name: A}}\n",
		"schemas:\n  a: {file: money.avsc, references: {A: a}}\n",
		"acls:\n  - {user: a, allow: Read, topic: a*}\n",
		"acls:\n  - user: *\n",
		"acls:\n  - {user: “a”, allow: Read, topic: a}\n",
		"acls:\n  - {user: a, allow: Read, deny: Write, topic: a}\n",
		"acls:\n  - {user: a, allow: Read, topic: a, host: db}\n",
		"quotas:\n  - {user: a}\n",
		"quotas:\n  - {user: a, connections: 5}\n",
		"quotas:\n  - {ip: '*', produce: 5}\n",
		"topics:\n  a:\n  settings:\n",
		"topics:\n  a: {retention.ms: 1}\n",
		"topics:\n  a: {}\n  settings:\n    retention.ms: 1\n",
		setting + "retention.hours: 1\n",
		setting + "log.retention.hours: 1\n",
		"settings: {log.retention.hours: 1}\n",
		"apiVersion: v1\nkind: KafkaTopic\nspec: {}\n",
		"meta: {name: a}\nspec: {}\n",
		"x-a: &a [*a]\n",
		"schemas:\n  a: {file: record.json}\n",
		bomb,
	} {
		_, err := parseText(text)
		if err == nil {
			t.Fatalf("%.80q is accepted", text)
		}
		transcript.Golden(t, fmt.Sprintf("%.100q", text), err.Error())
	}
}

func TestExamplesOfTheManual(t *testing.T) {
	guide := testkit.Must(os.ReadFile("../../../docs/develop/cluster-as-code.md"))
	reference := testkit.Must(os.ReadFile("../../../docs/reference/apply-file.md"))
	for _, block := range strings.Split(string(guide)+string(reference), "```yaml\n")[1:] {
		text, _, _ := strings.Cut(block, "```")
		_, err := parse("example.yaml", []byte(text), true, func(name string) ([]byte, error) {
			return []byte(ui.Either(strings.HasSuffix(name, ".proto"), "message A {}", `{"type":"fixed","name":"`+
				strings.TrimSuffix(filepath.Base(name), ".avsc")+`","size":1}`)), nil
		})
		testkit.NoErr(t, err)
	}
}

func TestExportOfAHeldCluster(t *testing.T) {
	f := testkit.Must(parseText("quotas:\n- {client_id: __chronik_upgrade_hold, produce: 13}\n- {user: a, produce: 1MB}\n"))
	if len(f.quotas) != 1 || f.quotas[0].User != "a" {
		t.Errorf("%+v", f.quotas)
	}
}

func TestAnchors(t *testing.T) {
	f := testkit.Must(parseText("x-big: &big {partitions: 9, replicas: 3}\ntopics:\n  a: {partitions: 2, <<: *big}\n"))
	if a := f.topics[0]; a.Partitions != 2 || a.Replicas != 3 {
		t.Errorf("%+v", a)
	}
}

func TestRecordsAreAsWritten(t *testing.T) {
	f := testkit.Must(parseText(`topics:
  a:
    records:
      - {key: 1e3, value: {z: 1.50, a: [no, 007, "1", null, True], big: 12345678901234567890}, partition: 0}
      - {value: "", headers: [{h: 1}, {h: null}]}
      - {key: "null", value_base64: AAE=}
`))
	var got string
	for _, s := range f.topics[0].records {
		got += fmt.Sprintf("%d %#q %v %#q %q\n", s.Partition, s.Key, s.Value == nil, s.Value, s.Headers)
	}
	want := "0 `1e3` false `{\"z\":1.50,\"a\":[\"no\",\"007\",\"1\",null,true],\"big\":12345678901234567890}` []\n" +
		"-1 `` false `` [{\"h\" \"1\"} {\"h\" \"\"}]\n-1 `null` false \"\\x00\\x01\" []\n"
	if got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestLosses(t *testing.T) {
	values := func(setting string) topicconfig.Values {
		name, value, _ := strings.Cut(setting, "=")
		return valuesOf(nil, nil, map[string]string{name: value})
	}
	for _, c := range []struct {
		before, after string
		losses        int
	}{
		{"", "retention.ms=3600000", 1},
		{"", "retention.ms=7", 1},
		{"retention.ms=-1", "", 1},
		{"", "retention.bytes=1024", 1},
		{"cleanup.policy=compact", "", 1},
		{"", "cleanup.policy=compact,delete", 1},
		{"", "retention.ms=-1", 0},
		{"retention.bytes=1", "retention.bytes=2", 0},
	} {
		got := losses(values(c.before), values(c.after))
		if len(got) != c.losses {
			t.Errorf("%v: %q", c, got)
		}
		testkit.Golden(t, fmt.Sprintf("from %q to %q", c.before, c.after), strings.Join(got, "\n"))
	}
	// Topics with their own policy or their own retention lose records here.
	compact := map[string]string{"log.cleanup.policy": "compact", "log.retention.ms": "-1"}
	for _, change := range []map[string]string{{"log.retention.ms": "1"}, {"log.cleanup.policy": "delete"}} {
		if lost := lossesByDefault(nil, compact, merged(compact, change)); len(lost) != 1 {
			t.Errorf("%v: %q", change, lost)
		}
	}
}

// FuzzFile reads any text as a file. It also writes the text as a name and a value, which must be read back unchanged.
func FuzzFile(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add([]byte(example()))
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		if len(b) > 16<<10 { // the parser of YAML needs a few hundred bytes for each node
			return
		}
		_, _ = parse("f", b, true, func(string) ([]byte, error) { return b, nil })
		text := strings.ToValidUTF8(string(b), "?") + "x"[:max(0, 1-len(b))]
		var m mapping
		m.add(text, text)
		written := testkit.Must(yaml.Marshal(node(m)))
		r := &reader{}
		tops, _ := r.documents(written)
		if len(tops) != 1 {
			t.Fatalf("%q: %v", written, r.err())
		}
		p := r.pairs(tops[0], "")[0]
		if r.text(p.key, "") != text || r.text(p.value, "") != text || p.value.Tag != "!!str" {
			t.Errorf("%q is written as %q", text, written)
		}
	})
}
