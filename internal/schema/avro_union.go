package schema

// Encode reads the JSON that Decode prints. That JSON does not name the branch of a union, so these rules choose it:
//
//  1. the branch that the original has at this place, if the value fits it,
//  2. the branch that fits and says most about the value, see avroRank,
//  3. the branch that an object with one member names, as in Avro's own JSON: {"long":5}.
//
// The full name of a record, an enum or a fixed type counts before a map, unless the original has it as a key.

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
)

// maxDoubts limits the warnings for one value.
const maxDoubts = 10

// avroDoubt is a value that fits its type, but may be meant in another way.
type avroDoubt struct {
	about *avroType
	at    *trail
	text  later
}

func (e *avroEncoder) union(t *avroType, v, old *jsonValue, at *trail) error {
	order, kept := make([]int, len(t.branches)), e.branchLike(t, e.originals[old].branch)
	for i := range order {
		order[i] = i
	}
	rank := func(i int) int {
		if i == kept {
			return -1
		}
		return avroRank(t.branches[i], v)
	}
	if !e.inDefault { // A default belongs to the first branch that it fits.
		slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(rank(a), rank(b)) })
	}
	named, isFull := e.namedBranch(t, v)
	beforeMap := isFull && !e.inDefault
	if beforeMap && old != nil {
		e.work -= work(len(old.items))
		beforeMap = old.get(v.items[0].key) == nil
	}
	reason := unwanted(at, later(t.wanted), v)
	for _, i := range order {
		if beforeMap && t.branches[i].kind == avroMap {
			if err := e.branch(t, named, v.items[0], old, at); !isMisfit(err) {
				return err
			}
		}
		err := e.branch(t, i, v, old, at)
		if err == nil && i != kept {
			e.doubt(t, i, v, at)
			e.doubtMap(t, i, named, v, at)
		}
		if !isMisfit(err) {
			return err
		}
		if depthOf(err) > depthOf(reason) {
			reason = err
		}
	}
	if named >= 0 {
		return e.branch(t, named, v.items[0], old, at)
	}
	return reason
}

func isMisfit(err error) bool {
	_, is := errors.AsType[*misfit](err)
	return is
}

// branch appends v as the branch i of a union. After an error, nothing of it is left.
func (e *avroEncoder) branch(t *avroType, i int, v, old *jsonValue, at *trail) error {
	size, doubts := len(e.out), len(e.doubts)
	e.long(i)
	err := e.value(t.branches[i], v, old, at)
	if err != nil {
		e.out, e.doubts = e.out[:size], e.doubts[:doubts]
	}
	return err
}

// branchLike returns the branch for a type of the original, or -1. That type may be of another schema.
func (e *avroEncoder) branchLike(t, was *avroType) int {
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
			e.work -= work((1 + len(b.aliases)) * (1 + (len(b.name.space)+len(b.name.short))/bytesPerStep))
		}
	}
	return found
}

// namedBranch returns the branch that an object with one member names, or -1. isFull says that it has the full name of
// a named type, which counts before a short one.
func (e *avroEncoder) namedBranch(t *avroType, v *jsonValue) (i int, isFull bool) {
	if !v.is(jsonObject) || len(v.items) != 1 {
		return -1, false
	}
	key := v.items[0].key
	e.work -= work(len(t.branches) * (len(key) / bytesPerStep))
	full := avroNameIn("", key)
	if i := slices.IndexFunc(t.branches, func(b *avroType) bool { return b.kind.named() && b.name == full }); i >= 0 {
		return i, true
	}
	return slices.IndexFunc(t.branches, func(b *avroType) bool {
		return b.kind.named() && b.name.short == key || !b.kind.named() && b.kind.String() == key
	}), false
}

// avroRank orders the branches of a union for a value. Those that take only few values come first, and those that may
// change or misread the value last.
func avroRank(t *avroType, v *jsonValue) int {
	switch {
	case t.isOtherSpelling(v):
		return 4
	case t.kind == avroRecord && len(t.fields) != len(v.items), t.kind == avroString && t.logical != "uuid":
		return 1
	case t.kind == avroMap, t.kind == avroDouble:
		return 2
	case t.kind == avroFloat, t.form() == "big-decimal", (t.kind == avroBytes || t.kind == avroFixed) && t.form() == "":
		return 3
	}
	return 0
}

// mayDoubt reports whether a value of a type can still get a warning. Each type gets only one.
func (e *avroEncoder) mayDoubt(t *avroType) bool {
	return !e.inDefault && !e.inTrial && len(e.doubts) < maxDoubts &&
		!slices.ContainsFunc(e.doubts, func(d avroDoubt) bool { return d.about == t })
}

// alsoFits reports whether a value fits a branch that was not chosen.
func (e *avroEncoder) alsoFits(branch *avroType, v *jsonValue) bool {
	if e.spare < 0 {
		return false
	}
	trial := avroEncoder{work: e.spare, depth: e.depth, inTrial: true}
	err := trial.value(branch, v, nil, nil)
	e.spare = trial.work
	return err == nil
}

// doubt notes if only the order of the schema has chosen the named branch i.
func (e *avroEncoder) doubt(t *avroType, i int, v *jsonValue, at *trail) {
	chosen := t.branches[i]
	if !chosen.kind.named() || !e.mayDoubt(t) {
		return
	}
	for _, other := range t.branches[i+1:] {
		if !other.kind.named() || avroRank(other, v) != avroRank(chosen, v) || !e.alsoFits(other, v) {
			continue
		}
		content := "…"
		if other.kind == avroRecord {
			content = "{…}"
		}
		e.doubts = append(e.doubts, avroDoubt{t, at, func() string {
			return fmt.Sprintf("the JSON fits several branches, and is sent as %s: {%q:%s} chooses another one",
				chosen.name, other.name, content)
		}})
		return
	}
}

// doubtMap notes if the branch i is a map, and Avro's own JSON would mean the branch named. The map counts, because
// Decode prints it in this way.
func (e *avroEncoder) doubtMap(t *avroType, i, named int, v *jsonValue, at *trail) {
	if named < 0 || t.branches[i].kind != avroMap || !e.mayDoubt(t) || !e.alsoFits(t.branches[named], v.items[0]) {
		return
	}
	e.doubts = append(e.doubts, avroDoubt{t, at, func() string {
		return fmt.Sprintf(`the object is sent as a map, although its key names the branch %s: {"map":{…}} ends this `+
			"warning", t.branches[named])
	}})
}

func (e *avroEncoder) warnings() (warnings []string) {
	for _, d := range e.doubts {
		warnings = append(warnings, placed(d.at, d.text()))
	}
	if e.spare < 0 {
		warnings = append(warnings, "it was not checked whether the JSON fits several branches of a union, because "+
			"that needs too much work")
	}
	return warnings
}
