package jsonschema

import (
	"fmt"
	"slices"

	"chronik/internal/schema/jsontree"
	"chronik/internal/schema/walk"
)

// maxDisjointDepth is the number of levels in which disjoint looks for a difference.
const maxDisjointDepth = 4

// branches returns the rule anyOf or oneOf, or noRule. Of both, it returns the preferred one.
func (n *node) branches(preferred string) *rule {
	for _, name := range []string{preferred, "anyOf", "oneOf"} {
		if n.has(name) {
			return n.rule(name)
		}
	}
	return noRule
}

// branches proves anyOf or oneOf of the reader. For each branch and type of the writer it needs one branch of the
// reader.
func (c *comparison) branches(choice *rule, claim claim, at *jsontree.Path) {
	written := claim.writer.branches(choice.name)
	if choice.same(written, c.same) {
		return
	}
	if written == noRule {
		written = &rule{subs: []*node{claim.writer}}
	}
	twins := make([]int, len(choice.subs)) // for each branch of the reader, the same one of the writer
	last := -1
	for i, branch := range choice.subs {
		twins[i] = c.indexOfSame(branch, written.subs, last+1)
		last = max(last, twins[i])
	}
	for i, w := range written.subs {
		if !c.Spend(len(twins)/walk.StepsPerPair) || (choice.name == "anyOf" && slices.Contains(twins, i)) {
			continue
		}
		for types := typeNull; types <= typeObject && c.Spend(0); types <<= 1 {
			if types&claim.types&w.types == 0 {
				continue
			}
			fitting := c.fitting(choice, w, types, func(branch int) bool {
				// A document of the writer's oneOf fits none of its other branches.
				return written.name == "oneOf" && twins[branch] >= 0 && twins[branch] != i
			})
			if len(fitting) > 1 && written.name == "oneOf" && types == typeObject {
				fitting = c.withoutOverlaps(choice, fitting, written, i)
			}
			holds := func(branch int) bool { return c.holds(choice.subs[branch], w, types, c.lenient) }
			switch {
			case len(fitting) == 0:
				c.Refuse(at, "no branch of the reader's %s allows the writer's %s", choice.name, w.describe(types))
			case len(fitting) > 1 && choice.name == "oneOf" && !c.lenient:
				c.Refuse(at, "the writer's %s may fit both branch %d and branch %d of the reader's oneOf",
					w.describe(types), fitting[0]+1, fitting[1]+1)
			case slices.ContainsFunc(fitting, func(branch int) bool { return twins[branch] == i }):
			case len(fitting) > 1 && slices.ContainsFunc(fitting, holds):
			default:
				c.claim(choice.subs[chooseBranch(choice, fitting, w, i)], w, types, at)
			}
		}
	}
}

// fitting returns the positions of the branches that a document of the writer may fit.
func (c *comparison) fitting(rule *rule, w *node, types typeSet, excluded func(int) bool) (all []int) {
	c.Spend(len(rule.subs))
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
func (c *comparison) withoutOverlaps(rule *rule, fitting []int, written *rule, i int) []int {
	left := slices.DeleteFunc(slices.Clone(fitting), func(branch int) bool {
		return c.fitsTwice(rule.subs[branch], written, i)
	})
	if len(left) == 0 {
		return fitting
	}
	return left
}

// chooseBranch prefers the branch with the name of the writer's branch, and then the one at its position.
func chooseBranch(rule *rule, fitting []int, w *node, position int) int {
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
func (n *node) describe(types typeSet) string {
	if n.label != "" {
		return fmt.Sprintf("%s %q", types, n.label)
	}
	if values := n.resolved().constants().list; len(values) == 1 {
		return fmt.Sprintf("value %.100s", values[0])
	}
	return types.String()
}

// disjoint reports whether it is sure that no document of these types is valid for both nodes.
func (c *comparison) disjoint(r, w *node, types typeSet, depth int) bool {
	r, w = r.resolved(), w.resolved()
	types &= r.types & w.types
	if types == 0 {
		return true
	}
	if depth > maxDisjointDepth || !c.Spend(1+r.weight+w.weight) {
		return false
	}
	if read, written := r.constants(), w.constants(); read != noRule && written != noRule {
		common := func(value string) bool { return typeOfConstant(value)&types != 0 && written.lists(value) }
		return !slices.ContainsFunc(read.list, common)
	}
	if types == typeObject {
		for _, name := range slices.Concat(r.rule("required").list, w.rule("required").list) {
			if c.disjointIn(name, r, w, depth) {
				return true
			}
		}
	}
	ofReader := func(member *node) bool { return c.disjoint(member, w, types, depth+1) }
	ofWriter := func(member *node) bool { return c.disjoint(r, member, types, depth+1) }
	return slices.ContainsFunc(r.rule("allOf").subs, ofReader) || slices.ContainsFunc(w.rule("allOf").subs, ofWriter)
}

// disjointIn reports whether a property that one of two objects requires has no value that is valid for both.
func (c *comparison) disjointIn(name string, r, w *node, depth int) bool {
	// Another member of allOf may declare the property, so only the writer's branch itself counts.
	if c.lenient && depth == 0 && !w.has("allOf") && c.undeclared(name, w) {
		return true
	}
	schemaFor := func(n *node) *node {
		sure, maybe := c.schemasFor(name, n)
		if len(sure) == 0 && len(maybe) != 1 {
			return anything
		}
		return append(sure, maybe...)[0]
	}
	return c.disjoint(schemaFor(r), schemaFor(w), allTypes, depth+1)
}
