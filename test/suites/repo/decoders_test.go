package repo

import (
	"go/ast"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// decoderName matches the names of functions that read bytes or text from a disk, a peer or a user.
var decoderName = regexp.MustCompile(`^(?i:decode|parse|unmarshal|unpack|split)`)

// notFuzzed names decoders without a fuzz target, with the reason.
var notFuzzed = map[string]string{
	"checkpoint.ParseCompression": "compares a setting with two words",
	"bench.parsedSize":            "config.ParseSize does the work, and has a target",
	"bench.parseSize":             "config.ParseSize does the work, and has a target",
	"bench.splitPage":             "reads docs/benchmarks.md, which belongs to the caller",
	"bucket.SplitFrom":            "it only cuts a text of the caller at a space",
	"ident.UnmarshalText":         "encoding/json calls it; FuzzParseDirectoryID covers the function that it calls",
	"metadata.UnmarshalText":      "encoding/json calls it in FuzzDecodeCommand",
	"schema.DecodeSerialized":     "FuzzParseProto of package protobuf reaches it",
	"topicconfig.ParseRacks":      "it only splits a text of at most 32 KiB at commas and plus signs",
	"operate.ParseLimit":          "FuzzFile of package apply reaches it",
	"records.parseDelivery":       "param.ParseTime and config.ParseDuration do the work, and have targets",
	"records.parsePosition":       "param.ParsePosition and param.ParseTime do the work, and have targets",
	"shareview.parsePosition":     "fmt.Sscanf reads three integers",
	"records.parseTimestamp":      "param.ParseTime does the work, and has a target",
}

// isDecoder is what the functions that decoderName matches use besides real names.
const isDecoder = "(decoder)"

// pkgNames maps the name of each function, method, variable and type of a package to the names that it uses.
type pkgNames map[string]map[string]bool

// TestEveryDecoderIsFuzzed checks that a fuzz target of the same package reaches each decoder. It follows names
// only, so a name that stands for two things counts for both.
func TestEveryDecoderIsFuzzed(t *testing.T) {
	t.Chdir(root)
	pkgs := map[string]pkgNames{}
	for _, root := range []string{"internal", "cmd"} {
		if err := readNames(root, pkgs); err != nil {
			t.Fatal(err)
		}
	}
	targets, decoders := 0, 0
	for dir, names := range pkgs {
		reached := map[string]bool{}
		for name := range names {
			if strings.HasPrefix(name, "Fuzz") {
				targets++
				names.reach(name, reached)
			}
		}
		for name := range names {
			if !names[name][isDecoder] {
				continue
			}
			decoders++
			full := filepath.Base(dir) + "." + name
			if exempt := notFuzzed[full] != ""; exempt == reached[name] {
				t.Errorf("%s: called by a fuzz target of its package: %v, exempt in notFuzzed: %v; one of them must "+
					"be true",
					full, reached[name], exempt)
			}
		}
	}
	if targets < 50 || decoders < 60 {
		t.Errorf("found only %d fuzz targets and %d decoders", targets, decoders)
	}
}

// reach adds name and everything that it uses, directly or not, to reached.
func (p pkgNames) reach(name string, reached map[string]bool) {
	if reached[name] || p[name] == nil {
		return
	}
	reached[name] = true
	for used := range p[name] {
		p.reach(used, reached)
	}
}

// readNames adds the packages below root to pkgs, with their tests: a target may call helpers.
func readNames(root string, pkgs map[string]pkgNames) error {
	return filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || !strings.HasSuffix(path, ".go") {
			return err
		}
		f, err := parseSource(path)
		if err != nil {
			return err
		}
		names := pkgs[filepath.Dir(path)]
		if names == nil {
			names = pkgNames{}
			pkgs[filepath.Dir(path)] = names
		}
		for _, decl := range f.Decls {
			switch decl := decl.(type) {
			case *ast.FuncDecl:
				names.add(decl.Name, decl)
				if decoderName.MatchString(decl.Name.Name) && !strings.HasSuffix(path, "_test.go") {
					names[decl.Name.Name][isDecoder] = true
				}
			case *ast.GenDecl:
				for _, spec := range decl.Specs {
					switch spec := spec.(type) {
					case *ast.ValueSpec:
						for _, name := range spec.Names {
							names.add(name, spec)
						}
					case *ast.TypeSpec:
						names.add(spec.Name, spec)
					}
				}
			}
		}
		return nil
	})
}

// add notes that name uses all identifiers below node.
func (p pkgNames) add(name *ast.Ident, node ast.Node) {
	if p[name.Name] == nil {
		p[name.Name] = map[string]bool{}
	}
	ast.Inspect(node, func(n ast.Node) bool {
		if id, ok := n.(*ast.Ident); ok {
			p[name.Name][id.Name] = true
		}
		return true
	})
}

// TestEveryTargetHasACorpus checks that 'go test' runs kept inputs of each fuzz target, and that no corpus has lost
// its target.
func TestEveryTargetHasACorpus(t *testing.T) {
	t.Chdir(root)
	target := regexp.MustCompile(`(?m)^func (Fuzz\w+)\(.*\n(.*)`)
	wanted, kept := map[string]bool{}, map[string]bool{}
	for _, root := range []string{"internal", "cmd"} {
		err := filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
			isCorpus := strings.HasSuffix(filepath.Dir(path), filepath.Join("testdata", "corpus"))
			if err != nil || (!isCorpus && !strings.HasSuffix(path, "_test.go")) {
				return err
			}
			src, err := os.ReadFile(path)
			if isCorpus {
				kept[path] = len(src) > 0
				return err
			}
			for _, m := range target.FindAllStringSubmatch(string(src), -1) {
				wanted[filepath.Join(filepath.Dir(path), "testdata", "corpus", m[1]+".txt")] = true
				if m[2] != "\ttestkit.AddCorpus(f)" {
					t.Errorf("%s: %s must begin with testkit.AddCorpus(f)", path, m[1])
				}
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	for path := range wanted {
		if !kept[path] {
			t.Errorf("%s has no inputs: create the file, then run 'make fuzz fuzz-corpus'", path)
		}
	}
	for path := range kept {
		if !wanted[path] {
			t.Errorf("%s belongs to no fuzz target: move or rename it with its target", path)
		}
	}
	if len(wanted) < 50 {
		t.Errorf("found only %d fuzz targets", len(wanted))
	}
}
