package schema

import "slices"

// The policy LENIENT of Confluent's registry accepts changes that can make a valid document invalid. It trusts that
// writers send only the properties that they declare, and that readers ignore the others and fill in defaults. It also
// ignores the keyword format, and takes oneOf for anyOf.

// undeclared reports whether an object allows a property only because it is open.
func (c *jsonComparison) undeclared(name string, w *jsonNode) bool {
	sure, _ := c.schemasFor(name, w)
	return len(sure) == 0 && w.sub("additionalProperties").allowsAll() && !w.rule("required").lists(name)
}

// claimRest is claim for properties that the reader does not declare by name. The lenient reader may close its object,
// and may limit the properties of an open one.
func (c *jsonComparison) claimRest(r, w *jsonNode, at *trail) {
	if !c.lenient || r.resolved().types != 0 && !w.resolved().allowsAll() {
		c.claim(r, w, jsonAllTypes, at)
	}
}

// drops reports whether the lenient reader's object is closed, and does not declare a property.
func (c *jsonComparison) drops(name string, r *jsonNode) bool {
	if !c.lenient || r.sub("additionalProperties").types != 0 {
		return false
	}
	sure, _ := c.schemasFor(name, r)
	return len(sure) == 0
}

// fillsIn reports whether the lenient reader has a default for a property.
func (c *jsonComparison) fillsIn(name string, r *jsonNode) bool {
	property := r.rule("properties").byName[name]
	hasDefault := func(n *jsonNode) bool {
		return c.spend(len(n.value.items)) &&
			slices.ContainsFunc(n.value.items, func(member *jsonValue) bool { return member.key == "default" })
	}
	return c.lenient && property != nil && (hasDefault(property) || hasDefault(property.resolved()))
}
