package finding

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"chronik/internal/base/api"
)

func TestRowsAreConsistent(t *testing.T) {
	order := []string{api.LevelNote, api.LevelWarning, api.LevelError}
	byRank := func(a, b string) int { return slices.Index(order, a) - slices.Index(order, b) }
	for _, k := range All() {
		if !slices.IsSortedFunc(k.Levels, byRank) {
			t.Errorf("%s: the levels %v do not begin with the mildest", k.Name, k.Levels)
		}
		if slices.Contains(k.Levels, api.LevelError) != (k.Symptom != "") {
			t.Errorf("%s: exactly the errors have a symptom", k.Name)
		}
		if k.Noticed == api.LevelError && !slices.Contains(k.Levels, api.LevelWarning) {
			t.Errorf("%s: it is unnoticed, but never a warning", k.Name)
		}
	}

	// A finding that is taken as a cause can no longer be an effect.
	for i, cause := range Faults() {
		if cause.Precedence != i+1 {
			t.Errorf("%s has the precedence %d, want %d", cause.Name, cause.Precedence, i+1)
		}
		for _, effect := range cause.Effects {
			if effect.Precedence > 0 && effect.Precedence <= cause.Precedence {
				t.Errorf("%s never gets its effect %s", cause.Name, effect.Name)
			}
		}
	}
}

func TestFindingHasOnlyTheLevelsOfItsRow(t *testing.T) {
	for _, k := range All() {
		d := k.RaiseIf(false)
		for i := range 4 {
			if got, want := d.Text("").Level, k.Levels[min(i, len(k.Levels)-1)]; got != want {
				t.Errorf("%s, raised %d times: %s, want %s", k.Name, i, got, want)
			}
			d = d.RaiseIf(true)
		}
	}
}

func TestDraftLeavesItsRowUnchanged(t *testing.T) {
	for _, node := range []int32{2, 3} {
		p := NodeDown.On(node).With(node).Textf("node %d", node)
		if p.Steps[0] != "start "+p.Text || p.Advice != strings.Join(p.Steps, "; ") {
			t.Errorf("%+v", p)
		}
	}
	if p := NodeDown.AdviseIf(true, "wait").AdviseIf(false, "go").Text(""); p.Advice != "wait" || p.Steps != nil {
		t.Errorf("%+v", p)
	}
}

func TestKindOfALaterRelease(t *testing.T) {
	p := Reported("later").RaiseIf(true).Text("its text")
	if want := (api.Problem{Kind: "later", Level: api.LevelWarning, Text: "its text"}); !reflect.DeepEqual(p, want) {
		t.Errorf("%+v, want %+v", p, want)
	}
	if Of(p).Noticed != api.LevelWarning || Any(All()...)(p) {
		t.Errorf("it counts as a known kind: %+v", Of(p))
	}
}
