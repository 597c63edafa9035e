package kraft

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/storage/record"
)

func compact(text string) []byte { return append([]byte{byte(len(text) + 1)}, text...) }

// set returns the record of a credential. The salt stands for the password.
func set(user string, mechanism byte, salt string) []byte {
	return slices.Concat([]byte{1, 11, 0}, compact(user), []byte{mechanism}, compact(salt), compact("stored"),
		compact("server"), []byte{0, 0, 0x10, 0, 0})
}

func remove(user string, mechanism byte) []byte {
	return slices.Concat([]byte{1, 22, 0}, compact(user), []byte{mechanism, 0})
}

var noOp, begin, end, abort = []byte{1, 20, 0, 0}, []byte{1, 23, 0, 0}, []byte{1, 24, 0, 0}, []byte{1, 25, 0, 0}

// segment returns one batch for each record.
func segment(offset int64, values ...[]byte) (file []byte) {
	for i, value := range values {
		b := record.Builder{BaseOffset: offset + int64(i)}
		b.Append(record.Record{Value: value, Timestamp: 1000 * b.BaseOffset})
		file = append(file, testkit.Must(b.Build())...)
	}
	return file
}

func control(kind byte) []byte {
	b := record.Builder{Control: true}
	b.Append(record.Record{Key: []byte{0, 0, 0, kind}, Value: []byte{0, 0, 0}})
	return testkit.Must(b.Build())
}

func snapshot(values ...[]byte) []byte {
	return slices.Concat(control(3), segment(1, values...), control(4))
}

func logAt(offset int) string { return fmt.Sprintf("%s/%020d.log", logDir, offset) }
func snapshotAt(offset int) string {
	return fmt.Sprintf("%s/%020d-%010d.checkpoint", logDir, offset, 1)
}

type files map[string][]byte

func (f files) write(t *testing.T) string {
	dir := t.TempDir()
	for name, data := range f {
		testkit.NoErr(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700))
		testkit.NoErr(t, os.WriteFile(filepath.Join(dir, name), data, 0o600))
	}
	return dir
}

// describe returns users, mechanisms and salts, or the error.
func describe(c *Credentials, err error) string {
	if err != nil {
		return err.Error()
	}
	var words []string
	for user, verifiers := range c.Users {
		words = append(words, user)
		for _, mechanism := range slices.Sorted(maps.Keys(verifiers)) {
			words[len(words)-1] += fmt.Sprintf("/%s=%s", mechanism[len("SCRAM-SHA-"):], verifiers[mechanism].Salt)
		}
	}
	slices.Sort(words)
	return fmt.Sprint(words, " log=", c.HasLog)
}

func TestDirectories(t *testing.T) {
	first := snapshot(set("first", 1, "x"))
	for name, c := range map[string]struct {
		files files
		want  string
	}{
		"only a log": {files{
			logAt(0): segment(0, set("a", 1, "old"), set("a", 2, "old"), set("b", 1, "x")),
			logAt(3): segment(3, set("a", 2, "new"), remove("a", 1), remove("b", 1), remove("nobody", 2)),
		}, "[a/512=new] log=true"},
		"the newest snapshot and the log after it": {files{
			snapshotAt(1): first, snapshotAt(3): snapshot(set("a", 1, "x"), set("b", 2, "x")),
			snapshotAt(9) + ".part": nil, logAt(0): []byte("not read"),
			logAt(2): segment(2, set("earlier", 1, "x"), remove("b", 2), set("c", 1, "x")),
		}, "[a/256=x c/256=x] log=true"},
		"only a snapshot": {files{snapshotAt(3): first}, "[first/256=x] log=false"},
		"transactions": {files{logAt(0): segment(0, begin, set("a", 1, "x"), end, begin, remove("a", 1),
			set("b", 1, "x"), abort, noOp, begin, set("c", 1, "x"))}, "[a/256=x] log=true"},
		"bootstrap records before the first leader": {
			files{bootstrapFile: first, logAt(0): nil, snapshotAt(0): snapshot()}, "[first/256=x] log=false",
		},
		"bootstrap records in a snapshot": {files{snapshotAt(0): first}, "[first/256=x] log=false"},
		"bootstrap records that the log lacks": {
			files{bootstrapFile: first, snapshotAt(0): first, logAt(0): segment(0, noOp)}, "[] log=true",
		},
	} {
		dir := c.files.write(t)
		for _, path := range []string{dir, filepath.Join(dir, logDir)} {
			if got := describe(Read(path)); got != c.want {
				t.Errorf("%s: got %s, want %s", name, got, c.want)
			}
		}
	}
}

func TestBadDirectories(t *testing.T) {
	two := segment(0, noOp, noOp)
	huge := segment(0, noOp)
	binary.BigEndian.PutUint32(huge[8:], 1<<30)
	newer := set("a", 1, "x")
	newer[2] = 1
	for name, f := range map[string]files{
		"no metadata":                 {"server.properties": nil},
		"a gap at the start":          {logAt(5): segment(5, noOp), bootstrapFile: snapshot(noOp)},
		"a gap between segments":      {logAt(0): two, logAt(3): segment(3, noOp)},
		"a gap after the snapshot":    {snapshotAt(4): snapshot(noOp), logAt(5): nil},
		"a gap in a segment":          {logAt(0): slices.Concat(two, segment(3, noOp))},
		"a truncated batch":           {logAt(0): two[:len(two)-1]},
		"a huge batch":                {logAt(0): huge},
		"other records":               {logAt(0): segment(0, []byte("an order"))},
		"a newer record":              {logAt(0): segment(0, newer)},
		"an unknown mechanism":        {logAt(0): segment(0, set("a", 3, "x"))},
		"a short credential":          {logAt(0): segment(0, set("a", 1, "x")[:11])},
		"an empty snapshot":           {snapshotAt(1): nil},
		"a snapshot without a header": {snapshotAt(1): two},
		"text as a snapshot":          {snapshotAt(1): bytes.Repeat([]byte("text\n"), 20)},
	} {
		c, err := Read(f.write(t))
		if c != nil {
			t.Errorf("%s: got %s", name, describe(c, err))
		}
		testkit.Golden(t, name, describe(c, err))
	}
	ofTopic := filepath.Join(files{"orders-0/x": nil, bootstrapFile: snapshot(noOp)}.write(t), "orders-0")
	if c, err := Read(ofTopic); err == nil {
		t.Errorf("the directory of a topic has %s", describe(c, err))
	}
}

// A snapshot that is cut anywhere is refused. One with a wrong bit is refused, or has the same users.
func TestCorruptSnapshots(t *testing.T) {
	whole := snapshot(set("a", 1, "x"), set("b", 2, "y"))
	read := func(data []byte) (*Credentials, error) {
		m := newMetadata()
		return &m.Credentials, m.decodeSnapshot(bytes.NewReader(data))
	}
	const want = "[a/256=x b/512=y] log=false"
	if got := describe(read(whole)); got != want {
		t.Fatal(got)
	}
	for i := range whole {
		if _, err := read(whole[:i]); err == nil {
			t.Errorf("the first %d bytes are accepted", i)
		}
		corrupt := slices.Clone(whole)
		corrupt[i] ^= 0x80
		if c, err := read(corrupt); err == nil && describe(c, nil) != want {
			t.Errorf("byte %d: %s", i, describe(c, nil))
		}
	}
}

// FuzzSnapshot also takes its input for a record, because a checksum hides the records of a file from a fuzzer.
func FuzzSnapshot(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add(snapshot(begin, set("a", 1, "x"), remove("a", 1), end))
	f.Add(set("a", 2, "x"))
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		_ = newMetadata().decodeSnapshot(bytes.NewReader(b))
		_ = newMetadata().decodeRecord(b)
	})
}
