// Package manual reads the code blocks of the manual's pages, so that tests can run them as they are printed.
package manual

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
)

// A Block has commands, or the content of a file.
type Block struct {
	Section  string // the heading of the second level above it
	Language string
	Text     string // without the indentation of a list
	// File is the name under which the reader saves it. The sentence before the block says: Save this as `NAME`:
	File string
	// Output is the block of text that follows it directly: what the reader should see.
	Output string
	// Used is for the test that runs it.
	Used bool
}

// A Page has the blocks of sh and of toml, and all that are saved as files.
type Page struct {
	Name   string
	Blocks []*Block
}

var (
	part   = regexp.MustCompile("(?ms)^## ([^\n]*)$|^( *)```(\\w*)\n(.*?)^ *```$")
	saveAs = regexp.MustCompile("[Ss]ave\\s[^`]*\\sas\\s`([^`]+)`:\\s*$")
)

// Read reads a page, such as operate/security.md.
func Read(tb testing.TB, name string) *Page {
	tb.Helper()
	dir := testkit.Must(os.Getwd())
	for ; ; dir = filepath.Dir(dir) {
		text, err := os.ReadFile(filepath.Join(dir, "docs", name))
		if err == nil {
			return parse(name, string(text))
		}
		if dir == filepath.Dir(dir) {
			tb.Fatalf("the manual has no page %s", name)
		}
	}
}

func parse(name, text string) *Page {
	p := &Page{Name: name}
	var section string
	var last *Block // nil unless it is the previous part
	end := 0
	for _, at := range part.FindAllStringSubmatchIndex(text, -1) {
		prose, before := text[end:at[0]], last
		end, last = at[1], nil
		if at[2] >= 0 {
			section = text[at[2]:at[3]]
			continue
		}

		indent, body := text[at[4]:at[5]], text[at[8]:at[9]]
		b := &Block{Section: section, Language: text[at[6]:at[7]]}
		b.Text = strings.ReplaceAll("\n"+body, "\n"+indent, "\n")[1:]
		if file := saveAs.FindStringSubmatch(prose); file != nil {
			b.File = file[1]
		}

		switch {
		case b.Language == "sh" || b.Language == "toml" || b.File != "":
			p.Blocks, last = append(p.Blocks, b), b
		case b.Language == "text" && before != nil && strings.TrimSpace(prose) == "":
			before.Output = b.Text
		}
	}
	return p
}

// Section returns the blocks below a heading. It fails the test if there are none.
func (p *Page) Section(tb testing.TB, heading string) []*Block {
	tb.Helper()
	blocks := slices.DeleteFunc(slices.Clone(p.Blocks), func(b *Block) bool { return b.Section != heading })
	if len(blocks) == 0 {
		tb.Fatalf("%s has no blocks in a section %q", p.Name, heading)
	}
	return blocks
}

// Next returns the text of the first unused block of a section, and marks it as used.
func (p *Page) Next(tb testing.TB, heading string) string {
	tb.Helper()
	for _, b := range p.Section(tb, heading) {
		if !b.Used {
			b.Used = true
			return b.Text
		}
	}
	tb.Fatalf("%s has no further block in the section %q", p.Name, heading)
	return ""
}

// CheckUsed fails the test for each unused block of the sections, or of the whole page if none are named.
func (p *Page) CheckUsed(tb testing.TB, headings ...string) {
	tb.Helper()
	for _, b := range p.Blocks {
		if !b.Used && (len(headings) == 0 || slices.Contains(headings, b.Section)) {
			tb.Errorf("no test runs this block of %q in %s:\n%s", b.Section, p.Name, b.Text)
		}
	}
}

var number = regexp.MustCompile(`\d+`)

// Missing returns the first line of the manual's sample that the output lacks, or "" if it has all in their order.
// Numbers and the widths of columns may differ, and … stands for any text.
func Missing(sample, output string) string {
	for line := range strings.Lines(sample) {
		pattern := regexp.QuoteMeta(strings.Join(strings.Fields(line), " "))
		if pattern == "" || pattern == "…" {
			continue
		}
		pattern = strings.NewReplacer("…", ".*", " ", " +").Replace(number.ReplaceAllString(pattern, `\d+`))
		at := regexp.MustCompile("(?m)^ *" + pattern + " *$").FindStringIndex(output)
		if at == nil {
			return line
		}
		output = output[at[1]:]
	}
	return ""
}
