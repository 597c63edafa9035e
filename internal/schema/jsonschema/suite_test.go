package jsonschema

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/schema"
	"chronik/internal/schema/jsontree"
	"chronik/test/lib/harness/schematest"
)

// TestOfficialSuite runs the required cases of github.com/json-schema-org/JSON-Schema-Test-Suite for each draft.
func TestOfficialSuite(t *testing.T) {
	dir := os.Getenv("CHRONIK_TEST_JSON_SCHEMA_SUITE")
	if dir == "" {
		t.Skip("CHRONIK_TEST_JSON_SCHEMA_SUITE does not name a copy of the suite")
	}
	folders := map[int]string{4: "draft4", 6: "draft6", 7: "draft7", 2019: "draft2019-09", 2020: "draft2020-12"}
	for address, draft := range drafts {
		t.Run(folders[draft], func(t *testing.T) {
			s := suite{files: os.DirFS(dir), folder: folders[draft], address: "https://" + address}
			s.findRemotes(t)
			cases := 0
			for _, file := range testkit.Must(fs.Glob(s.files, "tests/"+s.folder+"/*.json")) {
				for _, group := range s.read(file).Items {
					s.run(t, file, group)
					cases += len(group.Get("tests").Items)
				}
			}
			t.Logf("%d cases", cases)
			if cases < 500 {
				t.Errorf("%s lacks a part of the suite", dir)
			}
		})
	}
}

// suite is the part of the official suite for one draft.
type suite struct {
	files   fs.FS
	folder  string
	address string // of the draft
	remotes []schema.Import
}

func (s *suite) read(file string) *jsontree.Value {
	return testkit.Must(jsontree.Parse(string(testkit.Must(fs.ReadFile(s.files, file))), false))
}

// source adds the draft to a schema that names none.
func (s *suite) source(v *jsontree.Value) *schema.Source {
	if v.Is(jsontree.Object) && v.Get("$schema") == nil {
		v.Items = append(v.Items, &jsontree.Value{Kind: jsontree.String, Key: "$schema", Text: s.address})
	}
	return schematest.Source(schema.JSON, string(jsontree.Style{}.Append(nil, v)))
}

// findRemotes makes imports of the documents that the suite expects on a server. Their addresses are only names.
func (s *suite) findRemotes(t *testing.T) {
	err := fs.WalkDir(s.files, "remotes", func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		name := strings.TrimPrefix(path, "remotes/")
		if !entry.IsDir() {
			remote := schema.Import{Name: "http://localhost:1234/" + name, Source: s.source(s.read(path))}
			s.remotes = append(s.remotes, remote)
		} else if _, err := fs.Stat(s.files, "tests/"+name); err == nil && name != s.folder {
			return fs.SkipDir // It belongs to another draft.
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// run checks the cases of one schema. A case fails too if a rule was left unchecked.
func (s *suite) run(t *testing.T, file string, group *jsontree.Value) {
	name := file + ": " + group.Get("description").Text
	src := s.source(group.Get("schema"))
	// Imports with dynamic anchors change how a schema is linked, so it gets only those that it may need.
	texts := src.Text
	for range 2 { // An import can name another one.
		for _, remote := range s.remotes {
			if strings.Contains(texts, filepath.Base(remote.Name)) && !slices.Contains(src.Imports, remote) {
				src.Imports = append(src.Imports, remote)
				texts += remote.Text
			}
		}
	}
	parsed, err := Parse(src)
	if err != nil {
		t.Errorf("%s: %v", name, err)
		return
	}
	for _, c := range group.Get("tests").Items {
		_, warnings, err := parsed.Encode(jsontree.Style{}.Append(nil, c.Get("data")), schema.EncodeOptions{})
		valid := c.Get("valid").Text == "true"
		if (err == nil) != valid || strings.Contains(fmt.Sprint(warnings), "not checked") {
			t.Errorf("%s: %s: %v, %q", name, c.Get("description").Text, err, warnings)
		}
	}
}
