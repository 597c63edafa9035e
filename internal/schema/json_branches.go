package schema

import (
	"fmt"
	"slices"
)

// maxDisjointDepth is the number of levels in which disjoint looks for a difference.
const maxDisjointDepth = 4

// branches returns the rule anyOf or oneOf, or noJSONRule. Of both, it returns the preferred one.
func (n *jsonNode) branches(preferred string) *jsonRule {
	for _, name := range []string{preferred, "anyOf", "oneOf"} {
		if n.has(name) {
			return n.rule(name)
		}
	}
	return noJSONRule
}

// branches proves anyOf or oneOf of the reader. For each branch and type of the writer it needs one branch of the
// reader.
func (c *jsonComparison) branches(rule *jsonRule, claim jsonClaim, at *trail) {
	written := claim.writer.branches(rule.name)
	if rule.same(written, c.same) {
		return
	}
	if written == noJSONRule {
		written = &jsonRule{subs: []*jsonNode{claim.writer}}
	}
	twins := make([]int, len(rule.subs)) // for each branch of the reader, the same one of the writer
	last := -1
	for i, branch := range rule.subs {
		twins[i] = c.indexOfSame(branch, written.subs, last+1)
		last = max(last, twins[i])
	}
	for i, w := range written.subs {
		if !c.spend(len(twins)/stepsPerPair) || rule.name == "anyOf" && slices.Contains(twins, i) {
			continue
		}
		for types := jsonNulls; types <= jsonObjects && c.spend(0); types <<= 1 {
			if types&claim.types&w.types == 0 {
				continue
			}
			fitting := c.fitting(rule, w, types, func(branch int) bool {
				// A document of the writer's oneOf fits none of its other branches.
				return written.name == "oneOf" && twins[branch] >= 0 && twins[branch] != i
			})
			if len(fitting) > 1 && written.name == "oneOf" && types == jsonObjects {
				fitting = c.withoutOverlaps(rule, fitting, written, i)
			}
			holds := func(branch int) bool { return c.holds(rule.subs[branch], w, types, c.lenient) }
			switch {
			case len(fitting) == 0:
				c.refuse(at, "no branch of the reader's %s allows the writer's %s", rule.name, w.describe(types))
			case len(fitting) > 1 && rule.name == "oneOf" && !c.lenient:
				c.refuse(at, "the writer's %s may fit both branch %d and branch %d of the reader's oneOf",
					w.describe(types), fitting[0]+1, fitting[1]+1)
			case slices.ContainsFunc(fitting, func(branch int) bool { return twins[branch] == i }):
			case len(fitting) > 1 && slices.ContainsFunc(fitting, holds):
			default:
				c.claim(rule.subs[chooseBranch(rule, fitting, w, i)], w, types, at)
			}
		}
	}
}

// fitting returns the positions of the branches that a document of the writer may fit.
func (c *jsonComparison) fitting(rule *jsonRule, w *jsonNode, types jsonTypes, excluded func(int) bool) (all []int) {
	c.spend(len(rule.subs))
	for i, branch := range rule.subs {
		if branch.types&types != 0 && !excluded(i) {
			all = append(all, i)
		}
	}
	if len(all) == 1 { // The comparison with this branch gives the better reason.
		return all
	}
	return slices.DeleteFunc(all, func(i int) bool { return c.disjoint(rule.subs[i], w, types, 0) })
}

// withoutOverlaps removes the reader's branches that no object of the writer's oneOf with its branch i fits. If that
// leaves none, it removes none.
func (c *jsonComparison) withoutOverlaps(rule *jsonRule, fitting []int, written *jsonRule, i int) []int {
	left := slices.DeleteFunc(slices.Clone(fitting), func(branch int) bool {
		return c.fitsTwice(rule.subs[branch], written, i)
	})
	if len(left) == 0 {
		return fitting
	}
	return left
}

// chooseBranch prefers the branch with the name of the writer's branch, and then the one at its position.
func chooseBranch(rule *jsonRule, fitting []int, w *jsonNode, position int) int {
	for _, i := range fitting {
		if w.label != "" && w.label == rule.subs[i].label {
			return i
		}
	}
	if slices.Contains(fitting, position) {
		return position
	}
	return fitting[0]
}

// describe names the documents of one type of a branch.
func (n *jsonNode) describe(types jsonTypes) string {
	if n.label != "" {
		return fmt.Sprintf("%s %q", types, n.label)
	}
	if values := n.resolved().constants().list; len(values) == 1 {
		return fmt.Sprintf("value %.100s", values[0])
	}
	return types.String()
}

// disjoint reports whether it is sure that no document of these types is valid for both nodes.
func (c *jsonComparison) disjoint(r, w *jsonNode, types jsonTypes, depth int) bool {
	r, w = r.resolved(), w.resolved()
	types &= r.types & w.types
	if types == 0 {
		return true
	}
	if depth > maxDisjointDepth || !c.spend(1+r.weight+w.weight) {
		return false
	}
	if read, written := r.constants(), w.constants(); read != noJSONRule && written != noJSONRule {
		common := func(value string) bool { return jsonTypeOf(value)&types != 0 && written.lists(value) }
		return !slices.ContainsFunc(read.list, common)
	}
	if types == jsonObjects {
		for _, name := range slices.Concat(r.rule("required").list, w.rule("required").list) {
			if c.disjointIn(name, r, w, depth) {
				return true
			}
		}
	}
	ofReader := func(member *jsonNode) bool { return c.disjoint(member, w, types, depth+1) }
	ofWriter := func(member *jsonNode) bool { return c.disjoint(r, member, types, depth+1) }
	return slices.ContainsFunc(r.rule("allOf").subs, ofReader) || slices.ContainsFunc(w.rule("allOf").subs, ofWriter)
}

// disjointIn reports whether a property that one of two objects requires has no value that is valid for both.
func (c *jsonComparison) disjointIn(name string, r, w *jsonNode, depth int) bool {
	// Another member of allOf may declare the property, so only the writer's branch itself counts.
	if c.lenient && depth == 0 && !w.has("allOf") && c.undeclared(name, w) {
		return true
	}
	schemaFor := func(n *jsonNode) *jsonNode {
		sure, maybe := c.schemasFor(name, n)
		if len(sure) == 0 && len(maybe) != 1 {
			return jsonAny
		}
		return append(sure, maybe...)[0]
	}
	return c.disjoint(schemaFor(r), schemaFor(w), jsonAllTypes, depth+1)
}
