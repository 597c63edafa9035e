package avro

// Encode reads the JSON that Decode prints. That JSON does not name the branch of a union, so these rules choose it:
//
//  1. the branch that the original has at this place, if the value fits it,
//  2. the branch that fits and says most about the value, see rankOf,
//  3. the branch that an object with one member names, as in Avro's own JSON: {"long":5}.
//
// The full name of a record, an enum or a fixed type counts before a map, unless the original has it as a key.

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"chronik/internal/schema/jsontree"
	"chronik/internal/schema/walk"
)

// maxAmbiguities limits the warnings for one value.
const maxAmbiguities = 10

// ambiguity is a value that fits its type, but may be meant in another way.
type ambiguity struct {
	about *node
	at    *jsontree.Path
	text  walk.Lazy
}

func (e *encoder) union(t *node, v, old *jsontree.Value, at *jsontree.Path) error {
	order, kept := make([]int, len(t.branches)), e.branchLike(t, e.originals[old].branch)
	for i := range order {
		order[i] = i
	}
	rank := func(i int) int {
		if i == kept {
			return -1
		}
		return rankOf(t.branches[i], v)
	}
	if !e.inDefault { // A default belongs to the first branch that it fits.
		slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(rank(a), rank(b)) })
	}
	named, isFull := e.namedBranch(t, v)
	beforeMap := isFull && !e.inDefault
	if beforeMap && old != nil {
		e.work -= walk.Budget(len(old.Items))
		beforeMap = old.Get(v.Items[0].Key) == nil
	}
	reason := walk.Unexpected(at, walk.Lazy(t.wanted), v)
	for _, i := range order {
		if beforeMap && t.branches[i].kind == kindMap {
			if err := e.branch(t, named, v.Items[0], old, at); !isMismatch(err) {
				return err
			}
		}
		err := e.branch(t, i, v, old, at)
		if err == nil && i != kept {
			e.noteAmbiguous(t, i, v, at)
			e.noteAmbiguousMap(t, i, named, v, at)
		}
		if !isMismatch(err) {
			return err
		}
		if walk.DepthOf(err) > walk.DepthOf(reason) {
			reason = err
		}
	}
	if named >= 0 {
		return e.branch(t, named, v.Items[0], old, at)
	}
	return reason
}

func isMismatch(err error) bool {
	_, is := errors.AsType[*walk.Mismatch](err)
	return is
}

// branch appends v as the branch i of a union. After an error, nothing of it is left.
func (e *encoder) branch(t *node, i int, v, old *jsontree.Value, at *jsontree.Path) error {
	size, ambiguities := len(e.out), len(e.ambiguities)
	e.long(i)
	err := e.value(t.branches[i], v, old, at)
	if err != nil {
		e.out, e.ambiguities = e.out[:size], e.ambiguities[:ambiguities]
	}
	return err
}

// branchLike returns the branch for a type of the original, or -1. That type may be of another schema.
func (e *encoder) branchLike(t, was *node) int {
	if was == nil {
		return -1
	}
	if i := slices.Index(t.branches, was); i >= 0 {
		return i
	}
	found := -1
	for i, b := range t.branches {
		switch {
		case b.kind != was.kind:
		case !b.kind.named() || b.name == was.name:
			return i
		case slices.Contains(b.aliases, was.name):
			found = i
		}
		if b.kind.named() {
			e.work -= walk.Budget((1 + len(b.aliases)) * (1 + (len(b.name.space)+len(b.name.short))/walk.BytesPerStep))
		}
	}
	return found
}

// namedBranch returns the branch that an object with one member names, or -1. isFull says that it has the full name of
// a named type, which counts before a short one.
func (e *encoder) namedBranch(t *node, v *jsontree.Value) (i int, isFull bool) {
	if !v.Is(jsontree.Object) || len(v.Items) != 1 {
		return -1, false
	}
	key := v.Items[0].Key
	e.work -= walk.Budget(len(t.branches) * (len(key) / walk.BytesPerStep))
	full := nameIn("", key)
	if i := slices.IndexFunc(t.branches, func(b *node) bool { return b.kind.named() && b.name == full }); i >= 0 {
		return i, true
	}
	return slices.IndexFunc(t.branches, func(b *node) bool {
		return (b.kind.named() && b.name.short == key) || (!b.kind.named() && b.kind.String() == key)
	}), false
}

// rankOf orders the branches of a union for a value. Those that take only few values come first, and those that may
// change or misread the value last.
func rankOf(t *node, v *jsontree.Value) int {
	switch {
	case t.isOtherSpelling(v):
		return 4
	case t.kind == kindRecord && len(t.fields) != len(v.Items), t.kind == kindString && t.logical != "uuid":
		return 1
	case t.kind == kindMap, t.kind == kindDouble:
		return 2
	case t.kind == kindFloat, t.form() == "big-decimal", (t.kind == kindBytes || t.kind == kindFixed) && t.form() == "":
		return 3
	}
	return 0
}

// mayWarn reports whether a value of a type can still get a warning. Each type gets only one.
func (e *encoder) mayWarn(t *node) bool {
	return !e.inDefault && !e.inTrial && len(e.ambiguities) < maxAmbiguities &&
		!slices.ContainsFunc(e.ambiguities, func(d ambiguity) bool { return d.about == t })
}

// alsoFits reports whether a value fits a branch that was not chosen.
func (e *encoder) alsoFits(branch *node, v *jsontree.Value) bool {
	if e.spare < 0 {
		return false
	}
	trial := encoder{work: e.spare, depth: e.depth, inTrial: true}
	err := trial.value(branch, v, nil, nil)
	e.spare = trial.work
	return err == nil
}

// noteAmbiguous notes if only the order of the schema has chosen the named branch i.
func (e *encoder) noteAmbiguous(t *node, i int, v *jsontree.Value, at *jsontree.Path) {
	chosen := t.branches[i]
	if !chosen.kind.named() || !e.mayWarn(t) {
		return
	}
	for _, other := range t.branches[i+1:] {
		if !other.kind.named() || rankOf(other, v) != rankOf(chosen, v) || !e.alsoFits(other, v) {
			continue
		}
		content := "…"
		if other.kind == kindRecord {
			content = "{…}"
		}
		e.ambiguities = append(e.ambiguities, ambiguity{t, at, func() string {
			return fmt.Sprintf("the JSON fits several branches, and is sent as %s: {%q:%s} chooses another one",
				chosen.name, other.name, content)
		}})
		return
	}
}

// noteAmbiguousMap notes if the branch i is a map, and Avro's own JSON would mean the branch named. The map counts,
// because Decode prints it in this way.
func (e *encoder) noteAmbiguousMap(t *node, i, named int, v *jsontree.Value, at *jsontree.Path) {
	if named < 0 || t.branches[i].kind != kindMap || !e.mayWarn(t) || !e.alsoFits(t.branches[named], v.Items[0]) {
		return
	}
	e.ambiguities = append(e.ambiguities, ambiguity{t, at, func() string {
		return fmt.Sprintf(`the object is sent as a map, although its key names the branch %s: {"map":{…}} ends this `+
			"warning", t.branches[named])
	}})
}

func (e *encoder) warnings() (warnings []string) {
	for _, d := range e.ambiguities {
		warnings = append(warnings, walk.WithPath(d.at, d.text()))
	}
	if e.spare < 0 {
		warnings = append(warnings, "it was not checked whether the JSON fits several branches of a union, because "+
			"that needs too much work")
	}
	return warnings
}
