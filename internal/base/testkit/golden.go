package testkit

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
)

// Golden compares a text with a section of testdata/golden/TestName.txt, and fails the test if they differ or the section
// is missing. Use it where the wording is the subject. Assert facts on JSON, exit codes and typed errors.
//
// The name of the section is that of the subtest, followed by name. With CHRONIK_TEST_UPDATE=1, Golden writes the section
// and keeps the others. So to drop sections that are no longer used, delete the file first.
//
// The masks must remove all that varies between runs or machines. Directories of t.TempDir always become <dir>.
// A final newline is not compared.
func Golden(tb testing.TB, name, text string, masks ...Mask) {
	tb.Helper()
	if err := goldens.check(tb.Name(), name, text, masks); err != nil {
		tb.Errorf("%v", err)
	}
}

// GoldenErr is Golden for the message of an error. It fails without an error, also during an update.
func GoldenErr(tb testing.TB, name string, err error, masks ...Mask) {
	tb.Helper()
	if err == nil {
		tb.Errorf("%s: got no error", name)
		return
	}
	Golden(tb, name, err.Error(), masks...)
}

// A Mask replaces the parts of a text that vary.
type Mask func(string) string

// MaskValue replaces a known value, such as an address or an id. The golden file then still proves that the text has it.
func MaskValue(value, with string) Mask {
	if value == "" {
		return func(s string) string { return s }
	}
	return func(s string) string { return strings.ReplaceAll(s, value, with) }
}

// MaskPattern replaces the matches of a regular expression. The replacement can refer to groups, as in ${1}.
func MaskPattern(pattern, with string) Mask {
	re := regexp.MustCompile(pattern)
	return func(s string) string { return re.ReplaceAllString(s, with) }
}

// Masks for values that the test does not know.
var (
	MaskPorts     = MaskPattern(`(127\.0\.0\.\d+|localhost|\[::1?\]):\d+`, "${1}:<port>")
	MaskTimes     = MaskPattern(`\d{4}-\d\d-\d\d[T ]\d\d:\d\d(:\d\d(\.\d+)?)?(Z| ?[+-]\d\d:?\d\d)?( UTC)?`, "<time>")
	MaskDurations = MaskPattern(`\b(\d+(\.\d+)?(ns|µs|ms|s|m|h))+\b`, "<duration>")
	// MaskPadding is for tables, in which a masked value changes the width of its column.
	MaskPadding = MaskPattern(`(\S)  +`, "${1}  ")
)

// goldens knows the directory of the package from the start, because tests may leave it.
var goldens = &goldenFiles{
	dir:    Must(filepath.Abs(filepath.Join("testdata", "golden"))),
	update: os.Getenv("CHRONIK_TEST_UPDATE") != "",
}

type goldenFiles struct {
	dir    string
	update bool

	mu      sync.Mutex
	written map[[2]string]string // texts of this update, by test and section
}

type section struct{ name, text string }

var (
	sectionHeader = regexp.MustCompile(`(?m)^-- (.*) --\n`)
	unprintable   = regexp.MustCompile(`[\x00-\x08\x0b-\x1f\x7f]`)
	tempDirs      = regexp.MustCompile(regexp.QuoteMeta(filepath.Clean(cmp.Or(os.Getenv("GOTMPDIR"), os.TempDir()))) +
		`[/\\]Test[^/\\\s]*\d[/\\]\d{3}\S*`)
	tempDirRoot = regexp.MustCompile(`^.*?/Test[^/]*\d/\d{3}`)
)

func (g *goldenFiles) check(testName, name, text string, masks []Mask) error {
	test, subtest, _ := strings.Cut(testName, "/")
	if subtest != "" && name != "" {
		subtest += ": "
	}
	got := section{strings.ReplaceAll(printable(subtest+name), "\n", `\n`), normalize(text, masks)}
	file := filepath.Join(g.dir, test+".txt")

	g.mu.Lock()
	defer g.mu.Unlock()
	sections, err := readSections(file)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(sections, func(s section) bool { return s.name == got.name })

	if g.update {
		if err := g.remember(test, got); err != nil {
			return err
		}
		if i < 0 {
			return writeSections(file, append(sections, got))
		}
		sections[i] = got
		return writeSections(file, sections)
	}

	advice := fmt.Sprintf("If the text is right, run this in %s:\n"+
		"CHRONIK_TEST_UPDATE=1 go test -tags integration,long -run '^%s$'", filepath.Dir(filepath.Dir(g.dir)), test)
	switch {
	case i < 0:
		return fmt.Errorf("%s has no section %q for:\n%s%s", file, got.name, got.text, advice)
	case sections[i] != got:
		return fmt.Errorf("section %q of %s differs (-want +got):\n%s%s", got.name, file,
			diffLines(sections[i].text, got.text), advice)
	}
	return nil
}

// remember refuses a second text for a section, because no golden file could satisfy both.
func (g *goldenFiles) remember(test string, s section) error {
	key := [2]string{test, s.name}
	if first, ok := g.written[key]; ok && first != s.text {
		return fmt.Errorf("section %q gets two texts, so it needs a mask or a second name:\n%s", s.name,
			diffLines(first, s.text))
	}
	if g.written == nil {
		g.written = map[[2]string]string{}
	}
	g.written[key] = s.text
	return nil
}

// normalize returns a text as the file has it.
func normalize(text string, masks []Mask) string {
	for _, mask := range masks {
		text = mask(text)
	}
	text = tempDirs.ReplaceAllStringFunc(text, func(path string) string {
		return tempDirRoot.ReplaceAllString(filepath.ToSlash(path), "<dir>")
	})
	if text != "" && !strings.HasSuffix(text, "\n") {
		text += "\n"
	}
	return sectionHeader.ReplaceAllString(printable(text), `\$0`)
}

// printable shows control characters as <0x1b>. That differs from the product's own escapes, which tests must see.
func printable(s string) string {
	return unprintable.ReplaceAllStringFunc(strings.ToValidUTF8(s, "<invalid>"), func(c string) string {
		return fmt.Sprintf("<%#02x>", c)
	})
}

func readSections(file string) (sections []section, err error) {
	b, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	content := strings.ReplaceAll(string(b), "\r\n", "\n") // git may convert the file on Windows
	texts := sectionHeader.Split(content, -1)
	for i, header := range sectionHeader.FindAllStringSubmatch(content, -1) {
		sections = append(sections, section{header[1], texts[i+1]})
	}
	return sections, nil
}

func writeSections(file string, sections []section) error {
	var b []byte
	for _, s := range sections {
		b = fmt.Appendf(b, "-- %s --\n%s", s.name, s.text)
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o750); err != nil {
		return err
	}
	return os.WriteFile(file, b, 0o600)
}

// diffLines shows the lines from the first difference to the last one.
func diffLines(want, got string) string {
	a, b := slices.Collect(strings.Lines(want)), slices.Collect(strings.Lines(got))
	for len(a) > 0 && len(b) > 0 && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	for len(a) > 0 && len(b) > 0 && a[len(a)-1] == b[len(b)-1] {
		a, b = a[:len(a)-1], b[:len(b)-1]
	}

	var diff strings.Builder
	for _, line := range a {
		diff.WriteString("- " + line)
	}
	for _, line := range b {
		diff.WriteString("+ " + line)
	}
	return diff.String()
}
