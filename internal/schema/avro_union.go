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

// avroDoubt is a value of a union that fits two named branches equally well.
type avroDoubt struct {
	union, chosen, other *avroType
	at                   *trail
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
	case t.kind == avroRecord && len(t.fields) != len(v.items), t.kind == avroString && t.logical != "uuid":
		return 1
	case t.kind == avroMap, t.kind == avroDouble:
		return 2
	case t.kind == avroFloat, (t.kind == avroBytes || t.kind == avroFixed) && t.form() == "":
		return 3
	}
	return 0
}

// doubt notes if only the order of the schema has chosen the named branch i. A union gets one such note.
func (e *avroEncoder) doubt(t *avroType, i int, v *jsonValue, at *trail) {
	chosen := t.branches[i]
	if !chosen.kind.named() || e.inDefault || e.inTrial || len(e.doubts) == maxDoubts {
		return
	}
	if slices.ContainsFunc(e.doubts, func(d avroDoubt) bool { return d.union == t }) {
		return
	}
	for _, other := range t.branches[i+1:] {
		if !other.kind.named() || avroRank(other, v) != avroRank(chosen, v) || e.spare < 0 {
			continue
		}
		trial := avroEncoder{work: e.spare, depth: e.depth, inTrial: true}
		err := trial.value(other, v, nil, at)
		e.spare = trial.work
		if err == nil {
			e.doubts = append(e.doubts, avroDoubt{t, chosen, other, at})
			return
		}
	}
}

func (e *avroEncoder) warnings() (warnings []string) {
	for _, d := range e.doubts {
		content := "…"
		if d.other.kind == avroRecord {
			content = "{…}"
		}
		warnings = append(warnings, placed(d.at, fmt.Sprintf(
			"the JSON fits several branches, and is sent as %s: {%q:%s} chooses another one", d.chosen.name,
			d.other.name, content)))
	}
	if e.spare < 0 {
		warnings = append(warnings, "it was not checked whether the JSON fits several branches of a union, because "+
			"that needs too much work")
	}
	return warnings
}
