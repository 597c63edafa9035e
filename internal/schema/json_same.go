package schema

import "slices"

// jsonTwins is a node of the reader and a node of the writer.
type jsonTwins struct{ reader, writer *jsonNode }

// same reports whether two nodes have the same rules, also in all subschemas and behind all references.
func (c *jsonComparison) same(r, w *jsonNode) bool {
	type visit struct {
		jsonTwins
		parent int
	}
	first := jsonTwins{r.resolved(), w.resolved()}
	if equal, known := c.equal[first]; known || !c.spend(1) {
		return equal
	}
	visits, seen := []visit{{first, -1}}, map[jsonTwins]bool{first: true}
	for i := 0; i < len(visits); i++ {
		equal, known := c.equal[visits[i].jsonTwins]
		if !known {
			equal = c.sameRules(visits[i].jsonTwins, func(r, w *jsonNode) bool {
				if next := (jsonTwins{r.resolved(), w.resolved()}); !seen[next] {
					seen[next] = true
					visits = append(visits, visit{next, i})
				}
				return true
			})
		}
		if !equal {
			for ; i >= 0; i = visits[i].parent { // The nodes on the way here differ, too.
				c.equal[visits[i].jsonTwins] = false
			}
			return false
		}
	}
	for _, v := range visits {
		c.equal[v.jsonTwins] = true
	}
	return true
}

// sameRules compares two nodes, and leaves their subschemas to sameSub.
func (c *jsonComparison) sameRules(t jsonTwins, sameSub func(r, w *jsonNode) bool) bool {
	const stepsPerTwins = 4
	r, w := t.reader, t.writer
	if !c.spend(stepsPerTwins+r.weight) || r.own != w.own || len(r.rules) != len(w.rules) {
		return false
	}
	for i := range r.rules {
		if !r.rules[i].same(w.rule(r.rules[i].name), sameSub) {
			return false
		}
	}
	return true
}

func (r *jsonRule) same(w *jsonRule, sameSub func(r, w *jsonNode) bool) bool {
	if r.name != w.name || r.text != w.text || len(r.subs) != len(w.subs) || !slices.Equal(r.list, w.list) {
		return false
	}
	for i, sub := range r.subs {
		other := w.subs[i]
		if r.byName != nil {
			other = w.byName[sub.value.key]
		}
		if other == nil || !sameSub(sub, other) {
			return false
		}
	}
	return true
}
