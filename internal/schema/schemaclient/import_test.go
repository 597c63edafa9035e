package schemaclient

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
)

// stored returns a version whose text follows from its id. It imports version 1 of each of the other subjects.
func stored(subject string, number, id int32, imports ...string) version {
	s := &Schema{Subject: subject, Version: number, ID: id}
	s.Text = fmt.Sprintf(`{"type":"fixed","name":"F%d","size":1}`, id)
	for _, name := range imports {
		s.References = append(s.References, Reference{name, SubjectVersion{name, 1}})
	}
	return version{Schema: s}
}

func deleted(v version) version {
	v.deleted = true
	return v
}

// oldRegistry has references against the order of the names, gaps, soft deletions, a context and a deleted highest id.
func oldRegistry(t *testing.T) (*fake, *Client) {
	t.Helper()
	contract := stored("orders-value", 5, 12, "shop/money.proto")
	contract.Metadata = json.RawMessage(`{"properties":{"owner":"billing"}}`)
	f, c := newFake(t, deleted(stored("orders-value", 2, 7)), contract, stored("shop/money.proto", 1, 20),
		deleted(stored("a", 1, 3, "z")), deleted(stored("z", 1, 4)),
		stored(":.eu:orders-value", 1, 7, "price"), stored(":.eu:price", 1, 8))
	f.highest[""] = 31
	f.settings[""] = Settings{"compatibilityLevel": "FULL"}
	f.settings[":.eu:"] = Settings{"compatibilityLevel": "FORWARD"}
	f.settings["orders-value"] = Settings{"compatibilityLevel": "NONE", "normalize": true}
	return f, c
}

func plan(t *testing.T, from, to *Client) *Import {
	t.Helper()
	im, err := PlanImport(t.Context(), testkit.Must(from.Contents(t.Context())), to)
	testkit.NoErr(t, err)
	return im
}

func wantCopy(t *testing.T, source, target *fake) {
	t.Helper()
	want := []any{source.versions, source.settings, source.highest, 0}
	got := []any{target.versions, target.settings, target.highest, len(target.importing)}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestImport(t *testing.T) {
	source, from := oldRegistry(t)
	target, to := newFake(t)
	im := plan(t, from, to)
	if target.writes > 0 {
		t.Error("the plan has changed the target")
	}
	testkit.NoErr(t, im.Run(t.Context()))
	if got := fmt.Sprint(im.Copied, im.Present, im.Deleted, im.Levels, im.Problems); got != "7 0 3 3 []" {
		t.Error(got)
	}
	wantCopy(t, source, target)

	before := target.writes
	im = plan(t, from, to)
	if err := im.Run(t.Context()); err != nil || im.Present != 7 || target.writes != before {
		t.Errorf("the second run: %v, %+v, %d writes", err, im, target.writes-before)
	}
	source.add(stored("orders-value", 6, 32))
	source.versions[SubjectVersion{"orders-value", 5}].deleted = true
	testkit.NoErr(t, plan(t, from, to).Run(t.Context()))
	wantCopy(t, source, target)
	if source.writes > 0 {
		t.Error("the import has changed the source")
	}
}

// TestInterruptedImport stops an import after each of its writes, and runs it again.
func TestInterruptedImport(t *testing.T) {
	source, from := oldRegistry(t)
	contents := testkit.Must(from.Contents(t.Context()))
	const writes = 20
	for at := 1; at <= writes; at++ {
		target, to := newFake(t)
		target.failAt = at
		if err := testkit.Must(PlanImport(t.Context(), contents, to)).Run(t.Context()); err == nil {
			t.Fatalf("write %d: no error", at)
		}
		if (len(target.importing) > 0) != (at < writes) {
			t.Errorf("write %d: the contexts with the mode IMPORT are %v", at, target.importing)
		}
		im := testkit.Must(PlanImport(t.Context(), contents, to))
		if err := im.Run(t.Context()); err != nil || len(im.Problems) > 0 {
			t.Errorf("write %d: %v, %q", at, err, im.Problems)
		}
		wantCopy(t, source, target)
	}
}

func TestImportConflicts(t *testing.T) {
	_, from := oldRegistry(t)
	other := stored("mine", 1, 20)
	other.Text = `"string"`
	for name, there := range map[string]version{
		"another schema": other,
		"another id":     stored("orders-value", 5, 1),
		"deleted":        deleted(stored("shop/money.proto", 1, 20)),
	} {
		_, to := newFake(t, there)
		testkit.Golden(t, name, strings.Join(plan(t, from, to).Problems, "\n"), testkit.MaskPorts)
	}

	_, same := newFake(t, stored("mine", 1, 20))
	if got := plan(t, from, same).Problems; len(got) > 0 {
		t.Errorf("the same schema: %q", got)
	}

	target, to := newFake(t)
	target.readOnly = true
	testkit.Golden(t, "read-only", strings.Join(plan(t, from, to).Problems, "\n"), testkit.MaskPorts)
}

// TestIncompleteImport checks that producers get no ids while a schema of the source is missing.
func TestIncompleteImport(t *testing.T) {
	_, from := oldRegistry(t)
	const subject = ":.eu:orders-value"
	for name, spoil := range map[string]func(*fake){
		"refused": func(f *fake) { f.refused = subject },
		"dropped": func(f *fake) { f.dropped = subject },
	} {
		target, to := newFake(t)
		spoil(target)
		im := plan(t, from, to)
		testkit.NoErr(t, im.Run(t.Context()))
		testkit.Golden(t, name, strings.Join(im.Problems, "\n"), testkit.MaskPorts)
		if len(target.importing) != 2 || len(im.Unfinished()) != 2 || len(target.versions) != 6 {
			t.Errorf("%v have the mode IMPORT, with %d versions", target.importing, len(target.versions))
		}
	}
}

func TestDryRunHasTheResultOfTheImport(t *testing.T) {
	_, from := oldRegistry(t)
	result := func(im *Import) string {
		var steps []string
		for _, problem := range im.Problems {
			step, _, _ := strings.Cut(problem, ": ")
			steps = append(steps, step)
		}
		return fmt.Sprint(im.Copied, im.Deleted, im.Levels, steps)
	}
	for want, spoil := range map[string]func(*fake){
		"7 3 3 []": func(*fake) {},
		"7 3 2 [cannot copy the settings of orders-value]": func(f *fake) { f.unknownSetting = "normalize" },
		"5 1 3 [cannot copy z version 1 cannot copy a version 1 cannot soft-delete a version 1 " +
			"cannot soft-delete z version 1]": func(f *fake) { f.refused = "z" },
		"6 2 3 [cannot soft-delete z version 1]": func(f *fake) {
			f.add(stored("z", 1, 4))
			f.add(stored("mine", 1, 30, "z"))
		},
	} {
		target, to := newFake(t)
		target.dryRuns = true
		spoil(target)
		dry := plan(t, from, to)
		if asked, err := dry.DryRun(t.Context()); !asked || err != nil || target.writes+len(dry.Unfinished()) > 0 {
			t.Fatal(asked, err, target.writes, dry.Unfinished())
		}
		im := plan(t, from, to)
		testkit.NoErr(t, im.Run(t.Context()))
		if result(dry) != want || result(im) != want {
			t.Errorf("dry run: %s\n import: %s\n   want: %s", result(dry), result(im), want)
		}
		if level := target.settings["orders-value"]["compatibilityLevel"]; level != "NONE" {
			t.Errorf("%s: the level is %v", want, level)
		}
	}
}

func TestImportNamesDroppedModes(t *testing.T) {
	source, from := oldRegistry(t)
	source.readOnly = true
	_, to := newFake(t)
	if got := plan(t, from, to).Dropped; !slices.Contains(got, "the mode READONLY of the registry") {
		t.Errorf("%q", got)
	}
}

func TestReferencesFirst(t *testing.T) {
	all := &Contents{versions: map[SubjectVersion]*version{}}
	for _, v := range []version{
		stored("a", 1, 1, "b", "c"), stored("b", 1, 2, "d"), stored("c", 1, 3, "b", "missing"), stored("d", 1, 4),
		stored("x", 1, 5, "y"), stored("y", 1, 6, "x"),
	} {
		all.versions[v.Place()] = &v
	}
	got := ""
	for _, v := range all.referencesFirst() {
		got += v.Subject
	}
	if got != "dbcayx" {
		t.Error(got)
	}
}

func TestCompare(t *testing.T) {
	changed := func(v version, change func(*Schema)) version {
		change(v.Schema)
		return v
	}
	first, a := newFake(t, stored("layout", 1, 1), stored("text", 1, 2), stored("id", 1, 3), stored("gone", 1, 4),
		stored("first", 1, 5), stored("imports", 1, 6, "id"), stored("rules", 1, 7), stored("format", 1, 8))
	second, b := newFake(t,
		changed(stored("layout", 1, 1), func(s *Schema) { s.Text = `{ "name": "F1", "size": 1, "type": "fixed" }` }),
		changed(stored("text", 1, 2), func(s *Schema) { s.Text = `"int"` }), stored("id", 1, 9),
		deleted(stored("gone", 1, 4)), stored("second", 1, 5), stored("imports", 1, 6),
		changed(stored("rules", 1, 7), func(s *Schema) { s.RuleSet = json.RawMessage(`{"domainRules":[]}`) }),
		changed(stored("format", 1, 8), func(s *Schema) { s.Type = "JSON" }))
	first.settings[""] = Settings{"compatibilityLevel": "FULL", "validateFields": false}
	first.settings["text"] = Settings{"compatibilityLevel": "NONE"} // the second one also shows an inherited value
	first.settings[""]["normalize"], second.settings[""]["normalize"] = true, true
	second.settings["text"] = Settings{"compatibilityLevel": "NONE", "normalize": true}
	second.settings["id"] = Settings{"compatibilityLevel": "NONE", "alias": nil}
	got := Compare(t.Context(), testkit.Must(a.Contents(t.Context())), testkit.Must(b.Contents(t.Context())))
	for i := range got {
		got[i] = strings.NewReplacer(" at "+a.String(), " at A", " at "+b.String(), " at B").Replace(got[i])
	}
	testkit.Golden(t, "differences", strings.Join(got, "\n"))
}

func TestList(t *testing.T) {
	_, c := oldRegistry(t)
	list := testkit.Must(c.List(t.Context(), true))
	if len(list) != 6 || fmt.Sprint(list[2:4]) != "[{a AVRO 3 FULL [] [1]} {orders-value AVRO 12 NONE [5] [2]}]" {
		t.Error(list)
	}
	if list := testkit.Must(c.List(t.Context(), false)); len(list) != 4 || list[2].Deleted != nil {
		t.Error(list)
	}
}
