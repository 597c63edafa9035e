package jsonschema

import (
	"slices"

	"chronik/internal/schema/jsontree"
	"chronik/internal/schema/walk"
)

// A claim that is queued has to hold. Where one of several claims is enough, the comparison tries them first, each in a
// comparison of its own. A trial that fails, or finds no room within these limits, only leaves the change unproved.
const (
	maxTrialDepth = 3
	maxTrialSteps = walk.MaxPairs * walk.StepsPerPair / 4 // of all trials together
)

// trials is shared by all trials of a comparison. They have their own caches, because a comparison at its limit
// takes equal nodes for different ones.
type trials struct {
	steps    int
	equal    map[nodePair]bool
	patterns map[string]namePattern
}

// holds reports whether a trial proves a claim.
func (c *comparison) holds(r, w *node, types typeSet, lenient bool) bool {
	if c.trials == nil {
		c.trials = &trials{equal: map[nodePair]bool{}, patterns: map[string]namePattern{}}
	}
	all := c.trials
	if c.depth >= maxTrialDepth || all.steps >= maxTrialSteps || !c.Spend(0) {
		return false
	}
	t := comparison{lenient: lenient, equal: all.equal, patterns: all.patterns, trials: all, depth: c.depth + 1}
	start := walk.MaxPairs*walk.StepsPerPair - (maxTrialSteps - all.steps)
	t.Steps = start
	t.Refusals = walk.MaxReasons - 1 // the first refusal ends it
	t.claim(r, w, types, nil)
	proved := len(t.Run(t.prove)) == 0
	all.steps += t.Steps - start
	return proved
}

// followsFromMember reports whether one member of the writer's allOf proves a claim alone.
func (c *comparison) followsFromMember(r, w *node, types typeSet) bool {
	return slices.ContainsFunc(w.rule("allOf").subs, func(member *node) bool {
		return c.holds(r, member, types, c.lenient)
	})
}

// counterpart returns the member of the writer's allOf that has a keyword of r, or nil. It gives the best reason
// against a change. The search begins at start.
func (c *comparison) counterpart(r *node, members []*node, start int) *node {
	for i := 0; i < len(members) && c.Spend(1); i++ {
		member := members[(start+i)%len(members)].resolved()
		if slices.ContainsFunc(r.resolved().rules, func(rule rule) bool { return member.has(rule.name) }) {
			return member
		}
	}
	return nil
}

// not proves that the reader excludes no more than the writer. This turns the claim around, so nothing is lenient.
func (c *comparison) not(claim claim, at *jsontree.Path) {
	r, w := claim.reader, claim.writer
	switch {
	case r.rule("not").same(w.rule("not"), c.same), r.sub("not").types&claim.types == 0:
	case !w.has("not"):
		c.Refuse(at, `the reader has "not", and the writer does not`)
	case !c.holds(w.sub("not"), r.sub("not"), claim.types, false):
		c.Refuse(at, `the reader's "not" may exclude values of the writer`)
	}
}

// overlap returns a schema for at least all objects that are valid for both nodes, or nil. It knows only that a closed
// object cannot have the properties that the other node refuses.
func (c *comparison) overlap(closed, other *node) *node {
	closed, other = closed.resolved(), other.resolved()
	if closed.sub("additionalProperties").types != 0 || closed.has("patternProperties") || !c.Spend(closed.weight) {
		return nil
	}
	both := &node{own: typeObject, types: typeObject, weight: closed.weight, rules: slices.Clone(closed.rules)}
	if !both.has("properties") {
		return both
	}
	kept := rule{name: "properties", byName: map[string]*node{}}
	for _, property := range closed.rule("properties").subs {
		if name := property.value.Key; !c.disjointIn(name, other, closed, 1) {
			kept.subs = append(kept.subs, property)
			kept.byName[name] = property
		}
	}
	*both.rule("properties") = kept
	return both
}

// fitsTwice reports whether each object that fits branch i of the writer's oneOf and the reader's branch r also fits
// another branch of the writer. The writer has no such objects.
func (c *comparison) fitsTwice(r *node, written *rule, i int) bool {
	both := c.overlap(written.subs[i], r)
	if both == nil {
		both = c.overlap(r, written.subs[i])
	}
	for k := 0; both != nil && k < len(written.subs) && c.Spend(1); k++ {
		if k != i && c.holds(written.subs[k], both, typeObject, false) {
			return true
		}
	}
	return false
}
