package schema

import "slices"

// A claim that is queued has to hold. Where one of several claims is enough, the comparison tries them first, each in a
// comparison of its own. A trial that fails, or finds no room within these limits, only leaves the change unproved.
const (
	maxTrialDepth = 3
	maxTrialSteps = maxPairs * stepsPerPair / 4 // of all trials together
)

// jsonTrials is shared by all trials of a comparison. They have their own caches, because a comparison at its limit
// takes equal nodes for different ones.
type jsonTrials struct {
	steps    int
	equal    map[jsonTwins]bool
	patterns map[string]jsonPattern
}

// holds reports whether a trial proves a claim.
func (c *jsonComparison) holds(r, w *jsonNode, types jsonTypes, lenient bool) bool {
	if c.trials == nil {
		c.trials = &jsonTrials{equal: map[jsonTwins]bool{}, patterns: map[string]jsonPattern{}}
	}
	all := c.trials
	if c.depth >= maxTrialDepth || all.steps >= maxTrialSteps || !c.spend(0) {
		return false
	}
	t := jsonComparison{lenient: lenient, equal: all.equal, patterns: all.patterns, trials: all, depth: c.depth + 1}
	start := maxPairs*stepsPerPair - (maxTrialSteps - all.steps)
	t.steps, t.refusals = start, maxPairReasons-1 // the first refusal ends it
	t.claim(r, w, types, nil)
	proved := len(t.run(t.prove)) == 0
	all.steps += t.steps - start
	return proved
}

// followsFromMember reports whether one member of the writer's allOf proves a claim alone.
func (c *jsonComparison) followsFromMember(r, w *jsonNode, types jsonTypes) bool {
	return slices.ContainsFunc(w.rule("allOf").subs, func(member *jsonNode) bool {
		return c.holds(r, member, types, c.lenient)
	})
}

// counterpart returns the member of the writer's allOf that has a keyword of r, or nil. It gives the best reason
// against a change. The search begins at start.
func (c *jsonComparison) counterpart(r *jsonNode, members []*jsonNode, start int) *jsonNode {
	for i := 0; i < len(members) && c.spend(1); i++ {
		member := members[(start+i)%len(members)].resolved()
		if slices.ContainsFunc(r.resolved().rules, func(rule jsonRule) bool { return member.has(rule.name) }) {
			return member
		}
	}
	return nil
}

// not proves that the reader excludes no more than the writer. This turns the claim around, so nothing is lenient.
func (c *jsonComparison) not(claim jsonClaim, at *trail) {
	r, w := claim.reader, claim.writer
	switch {
	case r.rule("not").same(w.rule("not"), c.same), r.sub("not").types&claim.types == 0:
	case !w.has("not"):
		c.refuse(at, `the reader has "not", and the writer does not`)
	case !c.holds(w.sub("not"), r.sub("not"), claim.types, false):
		c.refuse(at, `the reader's "not" may exclude values of the writer`)
	}
}

// overlap returns a schema for at least all objects that are valid for both nodes, or nil. It knows only that a closed
// object cannot have the properties that the other node refuses.
func (c *jsonComparison) overlap(closed, other *jsonNode) *jsonNode {
	closed, other = closed.resolved(), other.resolved()
	if closed.sub("additionalProperties").types != 0 || closed.has("patternProperties") || !c.spend(closed.weight) {
		return nil
	}
	both := &jsonNode{own: jsonObjects, types: jsonObjects, weight: closed.weight, rules: slices.Clone(closed.rules)}
	if !both.has("properties") {
		return both
	}
	kept := jsonRule{name: "properties", byName: map[string]*jsonNode{}}
	for _, property := range closed.rule("properties").subs {
		if name := property.value.key; !c.disjointIn(name, other, closed, 1) {
			kept.subs, kept.byName[name] = append(kept.subs, property), property
		}
	}
	*both.rule("properties") = kept
	return both
}

// fitsTwice reports whether each object that fits branch i of the writer's oneOf and the reader's branch r also fits
// another branch of the writer. The writer has no such objects.
func (c *jsonComparison) fitsTwice(r *jsonNode, written *jsonRule, i int) bool {
	both := c.overlap(written.subs[i], r)
	if both == nil {
		both = c.overlap(r, written.subs[i])
	}
	for k := 0; both != nil && k < len(written.subs) && c.spend(1); k++ {
		if k != i && c.holds(written.subs[k], both, jsonObjects, false) {
			return true
		}
	}
	return false
}
