package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"chronik/internal/base/testkit"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// TestPatchesApply checks that each mutation still finds the lines that it changes, so that a change of the
// code does not silently disable it.
func TestPatchesApply(t *testing.T) {
	ms, err := readMutations(".", nil)
	if err != nil {
		t.Fatal(err)
	}
	if len(ms) < 20 {
		t.Errorf("%d mutations, there should be 20 at least", len(ms))
	}
	for i := range ms {
		for k := range ms[i].files {
			d := &ms[i].files[k]
			src, err := os.ReadFile(filepath.Join("../../..", filepath.FromSlash(d.path)))
			if err == nil {
				_, err = d.apply(src)
			}
			if err != nil {
				t.Errorf("%s-%s: %v", ms[i].nr, ms[i].name, err)
			}
		}
		for _, pkg := range ms[i].packages() {
			if _, err := os.Stat(filepath.Join("../../..", pkg)); err != nil {
				t.Errorf("%s-%s: %v", ms[i].nr, ms[i].name, err)
			}
		}
	}
}

// TestFull_PatchesCompile builds the tree with all mutations at once, or as many as do not touch the same lines.
func TestFull_PatchesCompile(t *testing.T) {
	testkit.Full(t)
	ms, err := readMutations(".", nil)
	if err != nil {
		t.Fatal(err)
	}
	for left := ms; len(left) > 0; {
		dir, replace := t.TempDir(), map[string]string{}
		var names []string
		var later []mutation
		for i := range left {
			if together(t, dir, replace, &left[i]) {
				names = append(names, left[i].nr)
			} else {
				later = append(later, left[i])
			}
		}
		if len(names) == 0 {
			t.Fatalf("mutation %s does not apply", left[0].nr)
		}
		overlay, err := json.Marshal(map[string]any{"Replace": replace})
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, "overlay.json"), overlay, 0o644); err != nil {
			t.Fatal(err)
		}
		cmd := exec.Command("go", "build", "-overlay", filepath.Join(dir, "overlay.json"), "./internal/...")
		cmd.Dir = "../../.."
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("mutations %s: %v\n%s", strings.Join(names, " "), err, out)
		}
		left = later
	}
}

// together adds a mutation to the overlay, unless it conflicts with one that is there already.
func together(t *testing.T, dir string, replace map[string]string, m *mutation) bool {
	t.Helper()
	out := map[string][]byte{}
	for i := range m.files {
		d := &m.files[i]
		name, err := filepath.Abs(filepath.Join("../../..", filepath.FromSlash(d.path)))
		if err != nil {
			t.Fatal(err)
		}
		from := name
		if r, ok := replace[name]; ok {
			from = r
		}
		src, err := os.ReadFile(from)
		if err != nil {
			t.Fatal(err)
		}
		if out[name], err = d.apply(src); err != nil {
			return false
		}
	}
	for name, b := range out {
		replace[name] = filepath.Join(dir, strings.ReplaceAll(name, string(filepath.Separator), "_"))
		if err := os.WriteFile(replace[name], b, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return true
}

// patchOf returns a patch file that replaces before by after in a.go.
func patchOf(before, after string) string {
	return fmt.Sprintf("What: w\nBreaks: b\nTests: x\n\ndiff --git a/a.go b/a.go\n--- a/a.go\n+++ b/a.go\n@@ -3,1 "+
		"+3,1 @@ func f() {\n-%s\n+%s\n", before, after)
}

func mustParse(t *testing.T, file, text string) mutation {
	t.Helper()
	m, err := parseMutation(file, []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func TestApply(t *testing.T) {
	m := mustParse(t, "07-name", patchOf("two", "2"))
	parsed := append([]string{m.nr, m.name, m.what, m.breaks}, m.packages()...)
	if want := []string{"07", "name", "w", "b", "./.", "./internal/x"}; !slices.Equal(parsed, want) {
		t.Errorf("parsed %q, want %q", parsed, want)
	}
	for _, tt := range []struct{ name, src, want string }{
		{"in place", "0\n1\ntwo\n3\n", "0\n1\n2\n3\n"},
		{"moved", "two\n3\n", "2\n3\n"},
		{"in place, and elsewhere too", "two\n1\ntwo\n", "two\n1\n2\n"},
		{"gone", "0\n1\n2\n", ""},
		{"moved, to one of two places", "two\ntwo\n3\n4\n", ""},
	} {
		got, err := m.files[0].apply([]byte(tt.src))
		if string(got) != tt.want || errors.Is(err, errPatch) != (tt.want == "") {
			t.Errorf("%s: %q, %v", tt.name, got, err)
		}
	}
	two := mustParse(t, "08-n", patchOf("a", "a\n+b\n+c")+"@@ -9,3 +11,2 @@\n x\n-y\n z\n")
	got, err := two.files[0].apply([]byte("0\n1\na\n3\n4\n5\n6\n7\nx\ny\nz\nx\ny\nz"))
	if want := "0\n1\na\nb\nc\n3\n4\n5\n6\n7\nx\nz\nx\ny\nz"; err != nil || string(got) != want {
		t.Errorf("two hunks: %q, %v", got, err)
	}
}

func TestReadMutations(t *testing.T) {
	patch := func(name string) string { return firstLine + name + "\n" + patchOf("a", "b") }
	for text, want := range map[string]string{
		patch("100-c") + patch("20-b") + patch("03-a"): "03 20 100",
		patch("01-a") + patch("01-b"):                  "the same number",
		patchOf("a", "b"):                              "does not begin with",
	} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "raft.patches"), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		ms, err := readMutations(dir, nil)
		got := fmt.Sprint(err)
		for _, m := range ms {
			got += " " + m.nr
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s, want %s", got, want)
		}
	}
}

func TestBadPatches(t *testing.T) {
	good := patchOf("a", "b")
	for name, tt := range map[string]struct{ file, text string }{
		"no number":    {"name", good},
		"no diff":      {"01-n", "What: w\nBreaks: b\n"},
		"no What":      {"01-n", strings.Replace(good, "What", "Why", 1)},
		"no change":    {"01-n", patchOf("a", "a")},
		"no hunk":      {"01-n", good[:strings.Index(good, "@@")]},
		"outside":      {"01-n", strings.ReplaceAll(good, "b/a.go", "b/../../a.go")},
		"half a head":  {"01-n", strings.Replace(good, "+++ b/a.go\n", "", 1)},
		"no line":      {"01-n", strings.Replace(good, "@@ -3", "@@ -x", 1)},
		"words inside": {"01-n", strings.Replace(good, "+b", "garbage", 1)},
	} {
		if m, err := parseMutation(tt.file, []byte(tt.text)); !errors.Is(err, errPatch) {
			t.Errorf("%s: %+v, %v", name, m, err)
		}
	}
}

// fakeLayer returns prepared outcomes, one after the other.
type fakeLayer struct {
	runs []outcome
	saw  []string // the contents of a.go in each run
}

func (*fakeLayer) name() string { return "packages" }

func (l *fakeLayer) run(_ context.Context, dir string, _ *mutation, _ []string) outcome {
	b, err := os.ReadFile(filepath.Join(dir, "a.go"))
	if err != nil {
		return outcome{state: unbuilt, output: err.Error()}
	}
	l.saw = append(l.saw, string(b))
	o := l.runs[0]
	l.runs = l.runs[1:]
	return o
}

// TestVerdicts checks when a mutation counts as caught: if the layer failed twice, and the
// patch has an effect.
func TestVerdicts(t *testing.T) {
	bad := outcome{state: red, failed: []string{"./a: TestA"}, seeds: 3}
	for _, tt := range []struct {
		name string
		runs []outcome
		want verdict
		ok   bool
	}{
		{"twice red", []outcome{bad, bad, {state: green}}, caught, true},
		{"twice hung", []outcome{{state: hung}, {state: hung}, {state: green}}, caughtH, true},
		{"green: a patch that does nothing", []outcome{{state: green}}, survived, false},
		{"red once", []outcome{bad, {state: green}, {state: green}}, unsteady, false},
		{"red, then cut", []outcome{bad, {state: cut}, {state: cut}}, unsteady, false},
		{"red by luck, and red by another test", []outcome{bad, {state: green}, bad, {state: green}}, caught, true},
		{"does not compile", []outcome{{state: unbuilt}}, invalid, false},
		{"cut", []outcome{{state: cut}}, invalid, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			l := &fakeLayer{runs: tt.runs}
			tr := &tester{dir: t.TempDir(), layers: []layer{l}, say: t.Logf}
			name := filepath.Join(tr.dir, "a.go")
			if err := os.WriteFile(name, []byte("0\n1\ntwo\n"), 0o600); err != nil {
				t.Fatal(err)
			}
			m := mustParse(t, "01-n", patchOf("two", "2"))
			r, err := tr.try(t.Context(), &m)
			if err != nil || r.verdict != tt.want {
				t.Fatalf("%+v, %v; want %s", r, err, tt.want)
			}
			tr.layers = []layer{&fakeLayer{runs: tt.runs}}
			if err := tr.tryAll(t.Context(), []mutation{m}); (err == nil) != tt.ok {
				t.Errorf("the run ends with %v", err)
			}
			unchanged := -1
			if tt.ok {
				unchanged = len(tt.runs) - 1
			}
			if len(l.runs) != 0 || slices.Index(l.saw, "0\n1\ntwo\n") != unchanged {
				t.Errorf("%d runs left; they saw %q", len(l.runs), l.saw)
			}
			if b, err := os.ReadFile(name); err != nil || string(b) != "0\n1\ntwo\n" {
				t.Errorf("afterwards the file is %q, %v", b, err)
			}
		})
	}
}

// TestNextLayer checks that a layer is asked only about a bug that has passed the layer before it.
func TestNextLayer(t *testing.T) {
	bad := outcome{state: red, failed: []string{"order"}, seeds: 7}
	for _, tt := range []struct {
		name  string
		first []outcome
		want  verdict
		asked bool
	}{
		{"caught", []outcome{bad, bad, {state: green}}, caught, false},
		{"does not compile", []outcome{{state: unbuilt}}, invalid, false},
		{"survived", []outcome{{state: green}}, caught, true},
		{"unsteady", []outcome{bad, {state: green}, {state: green}}, caught, true},
	} {
		next := &fakeLayer{runs: []outcome{bad, bad, {state: green}}}
		tr := &tester{dir: t.TempDir(), layers: []layer{&fakeLayer{runs: tt.first}, next}, say: t.Logf}
		if err := os.WriteFile(filepath.Join(tr.dir, "a.go"), []byte("two\n"), 0o600); err != nil {
			t.Fatal(err)
		}

		m := mustParse(t, "01-n", patchOf("two", "2"))
		r, err := tr.try(t.Context(), &m)
		if err != nil || r.verdict != tt.want || (len(next.saw) > 0) != tt.asked {
			t.Errorf("%s: %+v, %v; the next layer ran %d times", tt.name, r, err, len(next.saw))
		}
		if r.verdict == caught && r.detail() != "seed 7: order" {
			t.Errorf("%s: caught by %q", tt.name, r.detail())
		}
	}
}

func TestUnchangedTreeMustPass(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "a.go"), []byte("two\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	m := mustParse(t, "01-n", patchOf("two", "2"))
	for _, st := range []state{red, hung, unbuilt, cut, green} {
		l := &fakeLayer{runs: []outcome{{state: red}, {state: red}, {state: st}}}
		tr := &tester{dir: dir, layers: []layer{l}, say: t.Logf}
		if _, err := tr.try(t.Context(), &m); errors.Is(err, errBaseline) == (st == green) {
			t.Errorf("%s: %v", st, err)
		}
	}
}

func TestPatchThatDoesNotApply(t *testing.T) {
	tr := &tester{dir: t.TempDir(), say: t.Logf}
	if err := os.WriteFile(filepath.Join(tr.dir, "a.go"), []byte("x\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	m := mustParse(t, "01-n", patchOf("two", "2"))
	if err := tr.tryAll(t.Context(), []mutation{m}); !errors.Is(err, errPatch) {
		t.Errorf("the run ends with %v", err)
	}
}

// TestFull_GoTests runs the go command on a small module with one mutation for each
// verdict.
func TestFull_GoTests(t *testing.T) {
	testkit.Full(t)
	dir := t.TempDir()
	files := map[string]string{
		"go.mod": "module chronik\n\ngo 1.27\n",
		"a.go":   "package a\n\n// One is 1.\nfunc One() int {\n\treturn 1\n}\n",
		"a_test.go": "package a\n\nimport \"testing\"\n\nfunc TestOne(t *testing.T) {\n\tt.Run(\"sub\", func(t " +
			"*testing.T) {\n\t\tif One() != 1 {\n\t\t\tt.Fatal(\"not 1\")\n\t\t}\n\t})\n}\n\n" +
			"func TestOther(t *testing.T) {}\n",
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	l := &goTests{
		title: "packages",
		of:    func(*mutation) []string { return []string{"./..."} },
		limit: 3 * time.Second,
	}
	tr := &tester{dir: dir, layers: []layer{l}, say: t.Logf}
	for _, tt := range []struct {
		after string
		want  verdict
	}{
		{"\treturn 2 - 1", survived},
		{"\treturn 2", caught},
		{"\tpanic(1)", caught},
		{"\tdone := make(chan bool)\n+\tgo func() { panic(done) }()\n+\t<-done\n+\treturn 1", caught},
		{"\tfor one := 1; ; one++ {\n+\t}", caughtH},
		{"\treturn one", invalid},
	} {
		m := mustParse(t, "01-n", patchOf("\treturn 1", tt.after))
		r, err := tr.try(t.Context(), &m)
		if err != nil {
			t.Fatalf("%q: %v", tt.after, err)
		}
		if r.verdict != tt.want || (r.verdict.isCaught() && r.by != "chronik: TestOne") {
			t.Errorf("%q: %s by %q; want %s", tt.after, r.verdict, r.by, tt.want)
		}
	}
}

func TestNarrow(t *testing.T) {
	for _, tt := range []struct {
		failed  []string
		pkgs    string
		pattern string
	}{
		{[]string{"./b: TestB", "./a: TestA", "./b: TestC"}, "./a ./b", "^(TestB|TestA|TestC)$"},
		{[]string{"./b: TestB", "./a: "}, "./a ./b", ""},
	} {
		pkgs, pattern := narrow(tt.failed)
		if strings.Join(pkgs, " ") != tt.pkgs || pattern != tt.pattern {
			t.Errorf("%v: %v %q", tt.failed, pkgs, pattern)
		}
	}
}

func TestJudgeSeeds(t *testing.T) {
	sh := func(limit time.Duration, script string) outcome {
		return judgeSeeds(command{dir: ".", limit: limit}.run(t.Context(), "sh", "-c", script))
	}
	total := "echo 'sim: seeds 1 to 9: 9 seeds, 100 events, virtual time 1s'; "
	bad := total + "echo 'sim: seed 7: VIOLATION of order: record 3'; echo 'sim: seed 5: VIOLATION of " +
		"high-watermark: 8 after 9'; exit 1"
	if o := sh(time.Minute, bad); o.state != red || o.seeds != 5 ||
		!slices.Equal(o.failed, []string{"high-watermark"}) {
		t.Errorf("%+v", o)
	}
	if o := sh(time.Minute, total); o.state != green || o.seeds != 9 || len(o.failed) > 0 {
		t.Errorf("%+v", o)
	}
	for _, script := range []string{
		"echo no such thing; exit 1", "true", total + "exit 2", "echo 'sim: seed 1: VIOLATION of x: y'",
	} {
		if o := sh(time.Minute, script); o.state != unbuilt {
			t.Errorf("%s: %+v", script, o)
		}
	}
	if o := sh(50*time.Millisecond, "sleep 60 & wait"); o.state != cut || o.took > 30*time.Second {
		t.Errorf("%+v", o)
	}
}

func TestOnlyTakesAreas(t *testing.T) {
	text, err := os.ReadFile("cluster.patches")
	if err != nil {
		t.Fatal(err)
	}
	want := strings.Count("\n"+string(text), "\n"+firstLine) + 1
	if ms, err := readMutations(".", []string{"cluster", "01"}); err != nil || len(ms) != want {
		t.Errorf("%d mutations, want %d: %v", len(ms), want, err)
	}
}

func TestSamplesRotateThroughAll(t *testing.T) {
	all := []mutation{{nr: "1"}, {nr: "2"}, {nr: "3"}, {nr: "4"}, {nr: "5"}}
	seen := map[string]bool{}
	for seed := range strings.SplitSeq("abcdefghijklmnopqrst", "") {
		some, again := sample(all, 2, seed), sample(all, 2, seed)
		if len(some) != 2 || some[0].nr == some[1].nr || some[0].nr != again[0].nr {
			t.Fatalf("the seed %s chooses %v, and then %v", seed, some, again)
		}
		seen[some[0].nr] = true
	}
	if len(seen) != len(all) {
		t.Errorf("only %v are chosen", seen)
	}
}
