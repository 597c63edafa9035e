package repo

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

var (
	goBlock   = regexp.MustCompile("(?ms)^ *```go\n(.*?)^ *```$")
	namedFile = regexp.MustCompile("`([\\w/]+\\.go)`")
)

// TestRecipesAreCompiled checks that each Go block of CONTRIBUTING.md is an excerpt of the product. Its file is the last
// one that the text names between the previous block and this one.
func TestRecipesAreCompiled(t *testing.T) {
	t.Chdir(root)
	page := read(t, "CONTRIBUTING.md")
	blocks := goBlock.FindAllStringSubmatchIndex(page, -1)
	if len(blocks) == 0 || len(blocks) != strings.Count(page, "```go") {
		t.Fatalf("found %d of %d Go blocks", len(blocks), strings.Count(page, "```go"))
	}

	previousEnd := 0
	for _, at := range blocks {
		line, block := 1+strings.Count(page[:at[0]], "\n"), page[at[2]:at[3]]
		names := namedFile.FindAllStringSubmatch(page[previousEnd:at[0]], -1)
		previousEnd = at[1]
		if len(names) == 0 {
			t.Errorf("CONTRIBUTING.md:%d: name the file of this block before it", line)
			continue
		}

		file := "internal/" + names[len(names)-1][1]
		source, err := os.ReadFile(file)
		switch {
		case err != nil:
			t.Errorf("CONTRIBUTING.md:%d: %v", line, err)
		case isTest(file) || strings.Contains(string(source), "//go:build"):
			t.Errorf("CONTRIBUTING.md:%d: %s is not part of each build", line, file)
		case !isExcerpt(block, string(source)):
			t.Errorf("CONTRIBUTING.md:%d: %s does not have this block:\n%s", line, file, block)
		}
	}
}

// isExcerpt reports whether source has the lines of block in a row. A line with only … stands for any lines.
func isExcerpt(block, source string) bool {
	pattern := regexp.QuoteMeta(codeLines(block))
	pattern = strings.ReplaceAll(pattern, "\n…\n", "\n(?:.*\n)*")
	return regexp.MustCompile(pattern).MatchString(codeLines(source))
}

// codeLines removes indentation, alignment and empty lines. Each line of the result stands between two newlines.
func codeLines(code string) string {
	var lines []string
	for line := range strings.Lines(code) {
		if words := strings.Fields(line); len(words) > 0 {
			lines = append(lines, strings.Join(words, " "))
		}
	}
	return "\n" + strings.Join(lines, "\n") + "\n"
}

func TestIsExcerpt(t *testing.T) {
	const source = "func f() {\n\ta  := 1\n\n\tb := 2\n\tc := 3\n}\n"
	for block, want := range map[string]bool{
		"  a := 1\n  b := 2":    true,
		"func f() {\n…\n}":      true,
		"…\nb := 2\n…":          true,
		"a := 1\nc := 3":        false,
		"c := 3\n…\na := 1":     false,
		"a := 1\n…\nd := 4":     false,
		"a :=":                  false,
		":= 1":                  false,
		"func f() { … }":        false,
		"a := 1\n… and more\n}": false,
	} {
		if isExcerpt(block, source) != want {
			t.Errorf("%q: want %v", block, want)
		}
	}
}
