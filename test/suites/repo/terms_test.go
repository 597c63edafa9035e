//go:build integration

package repo

import (
	"io/fs"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// standardTerms has words that users must not read, with the terms that they know from Kafka, etcd and Kubernetes. A
// word with a second, legitimate meaning does not belong here.
var standardTerms = map[string][]string{
	"degraded":                      {"sick", "sickness"},
	"corrupt, corruption or intact": {"damage", "damaged", "undamaged", "no sound"},
	"unreachable":                   {"out of reach"},
	"again":                         {"anew"},
	"CPU":                           {"processor", "processors"},
	"client properties file":        {"client file", "client files"},
	"authenticate":                  {"to log in", "must log in", "not log in", "log in again", "logs in with"},
	"authentication or credentials": {"a login", "the login", "no login", "logins"},
	"error":                         {"mistake", "mistakes"},
	"whitespace":                    {"blanks"},
	"consecutive":                   {"in a row"},
	"dead-letter record":            {"dead letter", "dead letters"},
	"recovery points":               {"points in time"},
	"rollback copy":                 {"way back"},
	"cutover, migration or import":  {"takeover"},
	"no free space, or no capacity": {"no room"},
}

// releasedTexts keep an older word, by the reason.
var releasedTexts = map[string][]string{
	"nodes of other releases parse it":     {"found no sound copy"},
	"it is stored in the cluster metadata": {"the topic was deleted in the source and created anew"},
	"it is a message of the audit log":     {"further refusals, failed logins and failed changes are not in the log"},
	"it is the name of a parameter":        {"want produce, consume, processor, partitions"},
	"it is the name of a command":          {"schema takeover", "import verify takeover"},
	"it is the name of a product":          {"xeon(r) processor"},
}

var (
	endOfWord = regexp.MustCompile(`^([.:]? |[.]?[,;)\]"'<?*])`)

	markdownCode = regexp.MustCompile("(?s)```.*?```|<!--.*?-->|`[^`]*`|\\]\\([^)]*\\)")
	codeSpan     = regexp.MustCompile("`[^`\n]*`|´[^´\n]*´")
	structTag    = regexp.MustCompile(`^\w+:"`)

	scriptComment = regexp.MustCompile(`(?m)(?s:/\*.*?\*/)|(^|\s)//.*`)
	// scriptText matches a string, a template, or the text between two tags of JSX.
	scriptText   = regexp.MustCompile("\"[^\"\n]*\"|`[^`]*`|[^=]>[^<>;={}]*[<{]|\\}[^<>;={}]*<")
	scriptValues = regexp.MustCompile(`\$\{[^{}]*\}|^"[a-z_]+"$`)
)

// TestStandardTerms searches the texts that users read: messages, the console and the manual.
func TestStandardTerms(t *testing.T) {
	t.Chdir(root)
	released := slices.Concat(slices.Collect(maps.Values(releasedTexts))...)

	for _, top := range []string{"README.md", "docs", "cmd", "internal", "console/src"} {
		err := filepath.WalkDir(top, func(path string, _ fs.DirEntry, err error) error {
			if err != nil {
				return err
			}
			for _, text := range proseOf(t, filepath.ToSlash(path)) {
				text = " " + strings.Join(strings.Fields(strings.ToLower(text)), " ") + " "
				for _, part := range released {
					text = strings.ReplaceAll(text, part, "")
				}
				checkTerms(t, path, text)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

// checkTerms reports the words to avoid in a text that has lower case, single spaces, and a space at both ends.
func checkTerms(t *testing.T, path, text string) {
	t.Helper()
	for standard, avoided := range standardTerms {
		for _, word := range avoided {
			parts := strings.Split(text, word)
			for i, after := range parts[1:] {
				// A part of a name, a path or a flag is no word.
				before := parts[i]
				if strings.TrimRight(before, ` (["'>*`) != before && endOfWord.MatchString(after) {
					t.Errorf("%s has %q in %q: write %s", path, word,
						before[max(0, len(before)-40):]+word+after[:min(len(after), 40)], standard)
				}
			}
		}
	}
}

// proseOf returns the texts of a file that users read, without code.
func proseOf(t *testing.T, path string) (texts []string) {
	t.Helper()
	switch ext := filepath.Ext(path); {
	case strings.HasPrefix(path, "docs/internals/"), strings.Contains(path, "/testdata/"), isTest(path):
	case ext == ".md":
		texts = append(texts, markdownCode.ReplaceAllString(read(t, path), "_"))
	case ext == ".ts", ext == ".tsx":
		for _, text := range scriptText.FindAllString(scriptComment.ReplaceAllString(read(t, path), ""), -1) {
			texts = append(texts, scriptValues.ReplaceAllString(text, "_"))
		}
	case ext == ".go":
		f, err := parseSource(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, text := range textsOf(f) {
			// A single word is a name or an enumerated value, and a struct tag has only such words.
			if text = strings.TrimPrefix(text, "hint: "); strings.Contains(text, " ") && !structTag.MatchString(text) {
				texts = append(texts, codeSpan.ReplaceAllString(text, "_"))
			}
		}
	}
	return texts
}
