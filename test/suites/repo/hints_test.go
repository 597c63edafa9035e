package repo

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// dataHints is the file that may advise to give up the files of a node.
const dataHints = "base/hint/data.go"

// reviewedTexts are parts of texts that look like advice to destroy data, by the reason why they are safe.
var reviewedTexts = map[string][]string{
	"it names no records": {
		"or remove raftlog.dir", "is a title, remove it", "or remove it first if it is lost",
		"or remove it from the cluster", "delete it ('chronik group delete')", "or remove them in the source",
		"remove it with 'openssl pkey'", "remove other files from it",
		"or remove other files that count against it", "cannot read them: delete them first",
	},
	"it describes a command or a state, or it warns": {
		"It needs an empty data directory", "then join with empty directories", "empty no disk",
		"The command fills an empty data directory", "that create and delete topics",
		"only a node with two empty directories", "choose an empty directory",
		"cluster on an empty disk", "On an empty directory, it joins", "Prepare an empty data directory",
		"before it gets an empty disk", "before a start on an empty disk", "from nodes with empty data directories",
	},
	"hint.MoveAside says what to do with the old files": {
		"%s and start it with an empty data directory", "with an empty data directory, and with the addresses",
	},
	"it is one of several ways, and the operator chooses data that is not needed": {
		"delete topics, add nodes or memory", "retention.ms, or delete a topic", "open or delete the topic before",
		"if you do not need it, remove it with", "has removed them, or delete them", "no copy, or delete that topic",
	},
	"there is an object store, and the deletion of a topic uploads its last records first": {
		"then delete the new topic, and", "or delete that topic, and then run",
	},
	"it says how to verify the copy first": {"only if that succeeds, delete it and then restore it"},
	"it names only an unfinished clone":    {"delete %s, and run the command again"},
}

// A text is suspect if it pairs a destructive verb with stored data. A value that is not a literal appears as %s.
const (
	destroy = `(remove|delete|wipe|erase|empty|clear|discard|reformat|rm -\w+)`
	stored  = `(director(y|ies)|disks?|volumes?|raftlog|logs?|files?|data|topics?)\b`
)

var (
	// An imperative begins a clause. Within a text, it also counts if its object is a path or a pronoun.
	destructive = regexp.MustCompile(`(?i)([:;,.] |\b(or|and|then|first) )` + destroy +
		` (%[sqv]|(it|them|one)\b|([\w'.-]+ ){0,3}` + stored + `)|\b(may|can) be (deleted|removed|wiped)|` +
		`\ban empty (data )?(directory|disk|volume)|\bempty (data )?directories`)
	// At the start of a text, only a hint is advice. An error or a help text names an action there.
	adviceName = regexp.MustCompile(`(?i)hint|advi[cs]e|remedy`)
)

// TestNoHintDestroysData finds advice to delete data that does not come from package hint.
func TestNoHintDestroysData(t *testing.T) {
	t.Chdir(filepath.Join(root, "internal"))
	reviewed := slices.Concat(slices.Collect(maps.Values(reviewedTexts))...)
	used := map[string]bool{}
	err := filepath.WalkDir(".", func(path string, _ fs.DirEntry, err error) error {
		isSource := strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go")
		if err != nil || !isSource || filepath.ToSlash(path) == dataHints {
			return err
		}
		f, err := parseSource(path)
		if err != nil {
			return err
		}
		for at, text := range textsOf(f) {
			for _, part := range reviewed {
				if strings.Contains(text, part) {
					text = strings.ReplaceAll(text, part, "")
					used[part] = true
				}
			}
			if found := destructive.FindString(text); found != "" {
				t.Errorf("%s may advise to destroy data (%q in %q): use %s, or add it to reviewedTexts",
					positions.Position(at), found, text, dataHints)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, part := range reviewed {
		if !used[part] {
			t.Errorf("no text has %q any more: remove it from the list", part)
		}
	}
}

// TestDestructiveHintsAreFound has the forms that such hints have had.
func TestDestructiveHintsAreFound(t *testing.T) {
	for _, code := range []string{
		`x := hint.Error{Hint: "remove the data directory: the node comes back"}`,
		`advice := "if the disk lost data, remove the " + "data directory"`,
		`advice = "wipe " + dir`,
		`row("x", "It is.", note, advice("wipe the disk"))`,
		`finding.Clock.Advise("wipe the disk").Text("it is")`,
		`return hint.With(err, "empty "+to)`,
		`print("only if the log is lost, remove " + log)`,
		`printf("then: empty the data directories of %s", nodes)`,
		`print("start it with an empty data directory")`,
		`print("its data directory may be deleted")`,
	} {
		f, err := parser.ParseFile(token.NewFileSet(), "", "package p; func f() {"+code+"}", 0)
		if err != nil {
			t.Fatal(err)
		}
		found := false
		for _, text := range textsOf(f) {
			found = found || destructive.MatchString(text)
		}
		if !found {
			t.Errorf("not found: %s", code)
		}
	}
}

// textsOf returns the string literals of a file, with their concatenations resolved. A hint gets the prefix "hint: ".
func textsOf(f *ast.File) map[token.Pos]string {
	texts := map[token.Pos]string{}
	ast.PreorderStack(f, nil, func(n ast.Node, stack []ast.Node) bool {
		e, ok := n.(ast.Expr)
		if !ok {
			return true
		}
		text := concatenated(e)
		if strings.ReplaceAll(text, "%s", "") == "" {
			return true
		}
		if isAdvice(e, stack) {
			text = "hint: " + text
		}
		texts[e.Pos()] = text
		return false
	})
	return texts
}

func concatenated(e ast.Expr) string {
	if sum, ok := e.(*ast.BinaryExpr); ok && sum.Op == token.ADD {
		return concatenated(sum.X) + concatenated(sum.Y)
	}
	if literal, ok := e.(*ast.BasicLit); ok && literal.Kind == token.STRING {
		text, _ := strconv.Unquote(literal.Value) // the parser has accepted it
		return text
	}
	return "%s"
}

// isAdvice reports whether e is, or is in, a value with the name of a hint, or the advice of hint.With or a finding.
func isAdvice(e ast.Expr, stack []ast.Node) bool {
	named := func(name ast.Node) bool {
		if field, ok := name.(*ast.SelectorExpr); ok {
			name = field.Sel
		}
		id, ok := name.(*ast.Ident)
		return ok && adviceName.MatchString(id.Name)
	}
	for _, n := range stack {
		var is bool
		switch n := n.(type) {
		case *ast.KeyValueExpr:
			is = named(n.Key)
		case *ast.AssignStmt:
			is = named(n.Lhs[len(n.Lhs)-1])
		case *ast.ValueSpec:
			is = named(n.Names[0])
		case *ast.FuncDecl:
			is = named(n.Name)
		case *ast.CallExpr:
			call, ok := n.Fun.(*ast.SelectorExpr)
			is = ok && named(call.X) && len(n.Args) == 2 && e.Pos() >= n.Args[1].Pos()
			is = is || (named(n.Fun) && e.Pos() > n.Lparen)
		}
		if is {
			return true
		}
	}
	return false
}
