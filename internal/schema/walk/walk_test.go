package walk

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"chronik/internal/base/testkit"
	"chronik/internal/schema"
	"chronik/internal/schema/jsontree"
)

// importing returns a source that imports others by their texts.
func importing(text string, imports ...*schema.Source) *schema.Source {
	src := &schema.Source{Format: schema.JSON, Text: text}
	for _, imported := range imports {
		src.Imports = append(src.Imports, schema.Import{Name: imported.Text, Source: imported})
	}
	return src
}

func TestEachSourceComesOnceAndAfterItsImports(t *testing.T) {
	shared := importing("shared")
	root := importing("root", importing("a", shared), importing("b", shared))

	var names []string
	testkit.NoErr(t, EachSource(root, func(name string, _ *schema.Source) error {
		names = append(names, name)
		return nil
	}))
	if want := []string{"shared", "a", "b", ""}; !slices.Equal(names, want) {
		t.Errorf("%q, want %q", names, want)
	}
}

func TestEachSourceRefuses(t *testing.T) {
	accept := func(string, *schema.Source) error { return nil }
	deepest := importing("leaf")
	for range schema.MaxDepth {
		deepest = importing("link", deepest)
	}
	testkit.NoErr(t, EachSource(deepest, accept))
	testkit.GoldenErr(t, "too deep", EachSource(importing("root", deepest), accept))

	avro := &schema.Source{Format: schema.Avro, Text: "b"}
	testkit.GoldenErr(t, "another format", EachSource(importing("root", importing("a", avro)), accept))

	invalid := errors.New("invalid")
	err := EachSource(importing("root", importing("a")), func(string, *schema.Source) error { return invalid })
	testkit.WantErr(t, err, invalid)
	testkit.GoldenErr(t, "an invalid import", err)
}

func TestAComparisonOfRecursiveSchemasEnds(t *testing.T) {
	var q PairQueue[int]
	var compared []int
	q.Add(0, nil)
	reasons := q.Run(func(pair int, at *jsontree.Path) {
		compared = append(compared, pair)
		q.Add((pair+1)%3, at)
		q.Refuse(at, "odd: %v", pair%2 == 1)
	})

	if !slices.Equal(compared, []int{0, 1, 2}) || !slices.Equal(reasons, []string{"odd: false", "odd: true"}) {
		t.Errorf("the pairs are %v, and the reasons %q", compared, reasons)
	}
}

// Without a reason, the caller would take the schemas for compatible.
func TestAnUnfinishedComparisonHasAReason(t *testing.T) {
	run := func(steps int) []string {
		var q PairQueue[int]
		q.Add(0, nil)
		return q.Run(func(int, *jsontree.Path) { q.Spend(steps) })
	}

	const left = (MaxPairs - 1) * StepsPerPair
	if reasons := run(left); len(reasons) > 0 {
		t.Errorf("at the limit: %q", reasons)
	}
	if reasons := run(left + 1); len(reasons) != 1 {
		t.Errorf("above the limit: %q", reasons)
	}
}

func TestAComparisonEndsWithEnoughReasons(t *testing.T) {
	var q PairQueue[int]
	for pair := range 2 * MaxReasons {
		q.Add(pair, nil)
	}
	if got := q.Run(func(pair int, at *jsontree.Path) { q.Refuse(at, "%d", pair) }); len(got) != MaxReasons {
		t.Errorf("%d reasons", len(got))
	}
}

func TestARecursiveTypeIsListedOnceInEachBranch(t *testing.T) {
	l := NewFieldList[string]()
	var list func(path string)
	list = func(path string) {
		l.Within("node", path, func() {
			l.Add(schema.Field{Path: PathTo(path, "next")})
			list(PathTo(path, "next"))
		})
	}
	for _, path := range []string{"", "b", "b"} {
		list(path)
	}

	if len(l.Fields) != 2 || l.Fields[0].Path != "next" || l.Fields[1].Path != "b.next" {
		t.Errorf("%+v", l.Fields)
	}
}

func TestAFieldListIsBounded(t *testing.T) {
	l := NewFieldList[string]()
	l.Add(schema.Field{Doc: "a" + strings.Repeat("ä", MaxFieldText), Symbols: make([]string, MaxSymbols+1)})
	for i := range schema.MaxFields {
		l.Add(schema.Field{Path: fmt.Sprint(i)})
	}

	if len(l.Fields) != schema.MaxFields || !l.Full() {
		t.Errorf("%d fields, and Full is %v", len(l.Fields), l.Full())
	}
	if doc := l.Fields[0].Doc; len(doc) > MaxFieldText+len("...") || !utf8.ValidString(doc) {
		t.Errorf("the text has %d bytes, and ends with %q", len(doc), doc[len(doc)-6:])
	}
	if n := len(l.Fields[0].Symbols); n != MaxSymbols {
		t.Errorf("%d symbols", n)
	}
}
