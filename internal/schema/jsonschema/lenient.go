package jsonschema

import (
	"slices"

	"chronik/internal/schema/jsontree"
)

// The policy LENIENT of Confluent's registry accepts changes that can make a valid document invalid. It trusts that
// writers send only the properties that they declare, and that readers ignore the others and fill in defaults. It also
// ignores the keyword format, and takes oneOf for anyOf.

// undeclared reports whether an object allows a property only because it is open.
func (c *comparison) undeclared(name string, w *node) bool {
	sure, _ := c.schemasFor(name, w)
	return len(sure) == 0 && w.sub("additionalProperties").allowsAll() && !w.rule("required").lists(name)
}

// claimRest is claim for properties that the reader does not declare by name. The lenient reader may close its object,
// and may limit the properties of an open one.
func (c *comparison) claimRest(r, w *node, at *jsontree.Path) {
	if !c.lenient || (r.resolved().types != 0 && !w.resolved().allowsAll()) {
		c.claim(r, w, allTypes, at)
	}
}

// drops reports whether the lenient reader's object is closed, and does not declare a property.
func (c *comparison) drops(name string, r *node) bool {
	if !c.lenient || r.sub("additionalProperties").types != 0 {
		return false
	}
	sure, _ := c.schemasFor(name, r)
	return len(sure) == 0
}

// fillsIn reports whether the lenient reader has a default for a property.
func (c *comparison) fillsIn(name string, r *node) bool {
	property := r.rule("properties").byName[name]
	hasDefault := func(n *node) bool {
		return c.Spend(len(n.value.Items)) &&
			slices.ContainsFunc(n.value.Items, func(member *jsontree.Value) bool { return member.Key == "default" })
	}
	return c.lenient && property != nil && (hasDefault(property) || hasDefault(property.resolved()))
}
