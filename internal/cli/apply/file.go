package apply

import (
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"chronik/internal/base/api"
	"chronik/internal/cli/ui"
	"chronik/internal/client/operate"
	"chronik/internal/cluster/metadata"
	"chronik/internal/schema/registry"
)

// maxFile only ends the reading of a wrong file.
const maxFile = 64 << 20

// parts are the keys at the top of a file.
var parts = []string{"settings", "topics", "groups", "compatibility", "schemas", "acls", "quotas"}

// foreignKeys are at the top of the files of other tools.
var foreignKeys = []string{"apiVersion", "spec", "meta"}

// File is what a file says about a cluster.
type File struct {
	path string
	// lines has the first line of each of the parts that the file has.
	lines map[string]int
	// closed: the last line is endMarker, so the file is not cut off.
	closed bool

	settings map[string]string
	topics   []*topic
	groups   []group
	subjects []*subject // those that others refer to come first
	acls     []fileACL
	quotas   []fileQuota
}

type topic struct {
	operate.NewTopic
	line       int
	hasRecords bool
	records    []sample
	// plain: the records need not fit the topic's schemas.
	plain bool
	// encode has the parts of the records that get a schema: key, value or both.
	encode []string
}

type group struct {
	name     string
	line     int
	settings map[string]string
}

// fileReader reads the parts of a File.
type fileReader struct {
	reader
	*File
	// open reads a file that this one names.
	open func(name string) ([]byte, error)
	// samples: the files with records are read.
	samples bool
	// seen has the line of each thing that may be there only once, in all documents.
	seen map[string]int
}

// Read reads a file with its schemas and sample records. The path - is standard input. An error lists all errors.
func Read(path string) (*File, error) { return read(os.Stdin, path, true) }

func read(in io.Reader, path string, samples bool) (*File, error) {
	data, err := readFile(in, path)
	if err != nil {
		return nil, err
	}
	return parse(ui.Either(path == "-", "standard input", path), data, samples, func(name string) ([]byte, error) {
		if !filepath.IsAbs(name) {
			name = filepath.Join(filepath.Dir(path), name)
		}
		return readFile(nil, name)
	})
}

// readFile reads a file, or in for the path -.
func readFile(in io.Reader, path string) ([]byte, error) {
	if path != "-" || in == nil {
		file, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		defer func() { _ = file.Close() }() // read only
		in = file
	}
	data, err := io.ReadAll(io.LimitReader(in, maxFile+1))
	if len(data) > maxFile {
		return nil, fmt.Errorf("%s is larger than %d MiB", path, maxFile>>20)
	}
	return data, err
}

func parse(path string, data []byte, samples bool, open func(string) ([]byte, error)) (*File, error) {
	f := &File{path: path, lines: map[string]int{}, settings: map[string]string{}}
	r := &fileReader{File: f, open: open, samples: samples, seen: map[string]int{}}
	r.inputErrors.path = path
	var tops []*yaml.Node
	tops, f.closed = r.documents(data)
	for _, top := range tops {
		pairs := r.pairs(top, "the file")
		if slices.ContainsFunc(pairs, func(p pair) bool { return slices.Contains(foreignKeys, p.name) }) {
			r.add(top.Line, "this looks like a file of Strimzi or topicctl, and Chronik has its own form, which "+
				"docs/reference/apply-file.md describes")
			break
		}
		for _, p := range pairs {
			r.part(p)
		}
	}
	if len(f.lines)+len(r.list) == 0 {
		r.add(0, "the file is empty: want one of %s", strings.Join(parts, ", "))
	}
	r.linkSchemas()
	if err := r.err(); err != nil {
		return nil, err
	}
	return f, nil
}

func (r *fileReader) part(p pair) {
	if r.lines[p.name] == 0 && slices.Contains(parts, p.name) {
		r.lines[p.name] = p.key.Line
	}
	switch p.name {
	case "settings":
		r.readSettings(p.value, clusterSettings, r.settings)
	case "topics":
		r.named(p, r.topic)
	case "groups":
		r.named(p, r.group)
	case "compatibility":
		r.once(p.key.Line, p.name)
		r.subjects = append(r.subjects, &subject{line: p.key.Line, level: r.level(p.value)})
	case "schemas":
		r.named(p, r.subject)
	case "acls":
		for _, n := range r.items(p.value, p.name) {
			r.acl(n)
		}
	case "quotas":
		for _, n := range r.items(p.value, p.name) {
			r.quota(n)
		}
	default:
		if !strings.HasPrefix(p.name, "x-") { // a place for anchors
			r.unknown(p, "the file", parts)
		}
	}
}

// named reads each entry of a part whose keys are names.
func (r *fileReader) named(part pair, read func(pair)) {
	for _, p := range r.pairs(part.value, part.name) {
		if r.text(p.key, "a name in "+part.name) != "" {
			read(p)
		}
	}
}

// once adds an error if the file has named a thing before.
func (r *fileReader) once(line int, thing string) {
	if first, ok := r.seen[thing]; ok {
		r.add(line, "%s is there twice: first in line %d", thing, first)
		return
	}
	r.seen[thing] = line
}

// isInternal reports whether Chronik itself makes and uses a topic.
func isInternal(name string) bool {
	own := []string{registry.Topic, metadata.OffsetsTopic, metadata.TxnTopic, metadata.MetaTopic, api.ProbeTopic}
	return slices.Contains(own, name)
}

func (r *fileReader) topic(p pair) {
	t, what := &topic{line: p.key.Line}, "topic "+p.name
	r.check(t.line, metadata.CheckTopicName(p.name))
	if isInternal(p.name) {
		r.add(t.line, "%s is internal", what)
	}
	if strings.ContainsAny(p.name, "._") {
		r.once(t.line, "topic "+strings.ReplaceAll(p.name, ".", "_")+" ('.' and '_' count as equal)")
	} else {
		r.once(t.line, what)
	}
	f := r.fields(p.value, what, "partitions", "replicas", "settings", "records", "plain_records")
	t.Name, t.Settings = p.name, map[string]string{}
	t.Partitions = r.number(f["partitions"], "partitions", metadata.MaxPartitions)
	t.Replicas = r.number(f["replicas"], "replicas", math.MaxInt16)
	t.plain, t.hasRecords = r.boolean(f["plain_records"], "plain_records"), f["records"] != nil
	r.readSettings(f["settings"], topicSettings, t.Settings)
	if t.hasRecords {
		t.records = r.records(f["records"])
	}
	r.topics = append(r.topics, t)
}

func (r *fileReader) group(p pair) {
	g, what := group{p.name, p.key.Line, map[string]string{}}, "group "+p.name
	r.once(g.line, what)
	r.readSettings(r.fields(p.value, what, "settings")["settings"], groupSettings, g.settings)
	r.groups = append(r.groups, g)
}
