package jsonschema

import "slices"

// nodePair is a node of the reader and a node of the writer.
type nodePair struct{ reader, writer *node }

// same reports whether two nodes have the same rules, also in all subschemas and behind all references.
func (c *comparison) same(r, w *node) bool {
	type visit struct {
		nodePair
		parent int
	}
	first := nodePair{r.resolved(), w.resolved()}
	if equal, known := c.equal[first]; known || !c.Spend(1) {
		return equal
	}
	visits, seen := []visit{{first, -1}}, map[nodePair]bool{first: true}
	for i := 0; i < len(visits); i++ {
		equal, known := c.equal[visits[i].nodePair]
		if !known {
			equal = c.sameRules(visits[i].nodePair, func(r, w *node) bool {
				if next := (nodePair{r.resolved(), w.resolved()}); !seen[next] {
					seen[next] = true
					visits = append(visits, visit{next, i})
				}
				return true
			})
		}
		if !equal {
			for ; i >= 0; i = visits[i].parent { // The nodes on the way here differ, too.
				c.equal[visits[i].nodePair] = false
			}
			return false
		}
	}
	for _, v := range visits {
		c.equal[v.nodePair] = true
	}
	return true
}

// sameRules compares two nodes, and leaves their subschemas to sameSub.
func (c *comparison) sameRules(t nodePair, sameSub func(r, w *node) bool) bool {
	const stepsPerTwins = 4
	r, w := t.reader, t.writer
	if !c.Spend(stepsPerTwins+r.weight) || r.own != w.own || len(r.rules) != len(w.rules) {
		return false
	}
	for i := range r.rules {
		if !r.rules[i].same(w.rule(r.rules[i].name), sameSub) {
			return false
		}
	}
	return true
}

func (r *rule) same(w *rule, sameSub func(r, w *node) bool) bool {
	if r.name != w.name || r.text != w.text || len(r.subs) != len(w.subs) || !slices.Equal(r.list, w.list) {
		return false
	}
	for i, sub := range r.subs {
		other := w.subs[i]
		if r.byName != nil {
			other = w.byName[sub.value.Key]
		}
		if other == nil || !sameSub(sub, other) {
			return false
		}
	}
	return true
}
