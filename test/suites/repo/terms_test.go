package repo

import (
	"go/scanner"
	"go/token"
	"io/fs"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// scope is a set of kinds of text.
type scope int

const (
	userTexts scope = 1 << iota // messages, the console and the manual
	comments
	names // of identifiers and files in Go

	everywhere = userTexts | comments | names
)

// standardTerms has the retired words, with the terms that readers know from Kafka, etcd and Kubernetes. A word does not
// count in a scope in which it has a second, legitimate meaning. The glossary lists the older words that names keep.
var standardTerms = []struct {
	write   string
	in      scope
	retired []string
}{
	{"degraded or degradation", everywhere, []string{"sick", "sickness", "sicknesses", "sicken", "sickest"}},
	{"corrupt or corruption", everywhere, []string{"damage", "damages", "damaged"}},
	{"intact", everywhere, []string{"undamaged", "no sound"}},
	{"intact", names, []string{"sound"}},
	{"error", everywhere, []string{"mistake", "mistakes", "mistaken"}},
	{"rollback copy", everywhere, []string{"way back", "wayback"}},
	{"recovery point", everywhere, []string{"restore point", "restore points", "restorepoint", "restorepoints"}},
	{"recovery points", everywhere, []string{"points in time"}},
	{"dead-letter record", userTexts | comments, []string{"dead letter", "dead letters"}},
	{"DeadLetter", names, []string{"letter", "letters", "lettering"}},
	{"in flight", everywhere, []string{"in work"}},
	{"failed", names, []string{"given up"}},
	{"unreachable", userTexts | names, []string{"out of reach"}},
	{"again", userTexts | names, []string{"anew"}},
	{"CPU", userTexts | names, []string{"processor", "processors"}},
	{"whitespace", userTexts | names, []string{"blanks"}},
	{"consecutive", userTexts | names, []string{"in a row"}},
	{"client properties file", userTexts, []string{"client file", "client files"}},
	{"authenticate", userTexts, []string{"to log in", "must log in", "not log in", "log in again", "logs in with"}},
	{"authentication or credentials", userTexts, []string{"a login", "the login", "no login", "logins"}},
	{"cutover, migration or import", userTexts, []string{"takeover"}},
	{"no free space, or no capacity", userTexts, []string{"no room"}},
}

// reservedWords have one meaning, which the glossary gives. Only the code in these places has them in names.
var reservedWords = map[string]*regexp.Regexp{
	"doubt": regexp.MustCompile(`^internal/raft/`),
	"unsure": regexp.MustCompile(`^internal/(raft|base/api|cluster/(losses|membership)|objstore/restore|` +
		`server/(broker|health|observe)|storage/erasure)/|^test/tools/sim/`),
}

func TestReservedWords(t *testing.T) {
	t.Chdir(root)
	for _, path := range filesBelow(t, "cmd", "internal", "test") {
		if filepath.Ext(path) != ".go" {
			continue
		}
		identifiers, _ := scanCode(read(t, path))
		all := strings.ToLower(strings.Join(identifiers, " "))
		for word, places := range reservedWords {
			if strings.Contains(all, word) && !places.MatchString(path) {
				t.Errorf("%s has a name with %q, which the glossary reserves", path, word)
			}
		}
	}
}

// keptNames are identifiers that keep a retired word, with the reason.
var keptNames = map[string]string{
	"ReportDamage":      "the audit log and /v1/permissions name an operation by its type",
	"ListRestorePoints": "the audit log and /v1/permissions name an operation by its type",
	"IsLetter":          "it belongs to package unicode",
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
	// wordOfName matches the words of readID, HTTPServer or hold_test.
	wordOfName = regexp.MustCompile(`[A-Z][a-z]+|[a-z]+|[A-Z]`)
	// qualified joins the word that is standard only together with the one before it.
	qualified = strings.NewReplacer("dead letter", "deadletter")

	endOfWord = regexp.MustCompile(`^([.:]? |[.]?[,;)\]"'<?*])`)

	markdownCode = regexp.MustCompile("(?s)```.*?```|<!--.*?-->|`[^`]*`|\\]\\([^)]*\\)")
	codeSpan     = regexp.MustCompile("`[^`\n]*`|´[^´\n]*´")
	structTag    = regexp.MustCompile(`^\w+:"`)

	scriptComment = regexp.MustCompile(`(?m)(?s:/\*.*?\*/)|(^|\s)//.*`)
	// scriptText matches a string, a template, or the text between two tags of JSX.
	scriptText   = regexp.MustCompile("\"[^\"\n]*\"|`[^`]*`|[^=]>[^<>;={}]*[<{]|\\}[^<>;={}]*<")
	scriptValues = regexp.MustCompile(`\$\{[^{}]*\}|^"[a-z_]+"$`)
)

// TestStandardTerms searches the texts that users read, and the names and comments of all Go code.
func TestStandardTerms(t *testing.T) {
	t.Chdir(root)
	released := slices.Concat(slices.Collect(maps.Values(releasedTexts))...)
	check := func(path string, in scope, text string) {
		text = " " + strings.Join(strings.Fields(strings.ToLower(text)), " ") + " "
		for _, part := range released {
			text = strings.ReplaceAll(text, part, "")
		}
		checkTerms(t, path, in, text)
	}

	for _, path := range filesBelow(t, "README.md", "docs", "cmd", "internal", "console/src") {
		for _, text := range proseOf(t, path) {
			check(path, userTexts, text)
		}
	}

	// A name is reported for its first file only, so each one is checked once.
	seen := map[string]bool{}
	for _, path := range filesBelow(t, "cmd", "deploy", "internal", "test") {
		if filepath.Ext(path) != ".go" {
			continue
		}
		identifiers, commentText := scanCode(read(t, path))
		check(path, comments, codeSpan.ReplaceAllString(commentText, "_"))
		for _, name := range append(identifiers, path) {
			if !seen[name] && keptNames[name] == "" {
				words := strings.ToLower(strings.Join(wordOfName.FindAllString(name, -1), " "))
				check(path+": the name "+name, names, qualified.Replace(words))
			}
			seen[name] = true
		}
	}
	for name := range keptNames {
		if !seen[name] {
			t.Errorf("keptNames has %s, which no code has", name)
		}
	}
}

func filesBelow(t *testing.T, tops ...string) (paths []string) {
	t.Helper()
	for _, top := range tops {
		err := filepath.WalkDir(top, func(path string, d fs.DirEntry, err error) error {
			if err == nil && !d.IsDir() {
				paths = append(paths, filepath.ToSlash(path))
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return paths
}

// scanCode returns the identifiers of a Go file, and the text of all its comments.
func scanCode(src string) (identifiers []string, commentText string) {
	var s scanner.Scanner
	s.Init(token.NewFileSet().AddFile("", -1, len(src)), []byte(src), nil, scanner.ScanComments)

	var text strings.Builder
	for {
		switch _, kind, literal := s.Scan(); kind {
		case token.EOF:
			return identifiers, text.String()
		case token.IDENT:
			identifiers = append(identifiers, literal)
		case token.COMMENT:
			text.WriteString(strings.TrimPrefix(literal, "//") + " ")
		default:
		}
	}
}

// checkTerms reports the retired words in a text that has lower case, single spaces, and a space at both ends.
func checkTerms(t *testing.T, where string, in scope, text string) {
	t.Helper()
	for _, term := range standardTerms {
		if term.in&in == 0 {
			continue
		}
		for _, word := range term.retired {
			parts := strings.Split(text, word)
			for i, after := range parts[1:] {
				// A part of a name, a path or a flag is no word.
				before := parts[i]
				if strings.TrimRight(before, ` (["'>*`) != before && endOfWord.MatchString(after) {
					t.Errorf("%s has %q in %q: write %s", where, word,
						before[max(0, len(before)-40):]+word+after[:min(len(after), 40)], term.write)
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
