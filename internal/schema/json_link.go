package schema

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// The bytes of all addresses and constants that the parser may compute. They can exceed those of the texts: each
// reference repeats the $id above it, and a reference can make a subschema out of a part of a constant.
const (
	jsonBudgetBase    = 1 << 20
	jsonBudgetPerByte = 16
)

// jsonBase is the address of a text without $id. Addresses are only names: nothing is loaded from them.
var jsonBase = &url.URL{Scheme: "schema", Path: "/"}

// jsonDrafts has the addresses of the drafts without their scheme.
var jsonDrafts = map[string]int{
	"json-schema.org/draft-04/schema":      4,
	"json-schema.org/draft-06/schema":      6,
	"json-schema.org/draft-07/schema":      7,
	"json-schema.org/draft/2019-09/schema": 2019,
	"json-schema.org/draft/2020-12/schema": 2020,
}

// jsonScope is a text or a subschema with an $id. The references in it are relative to its address.
type jsonScope struct {
	root    *jsonNode
	address *url.URL
	draft   int
	anchors map[string]*jsonNode
	// dynamic has the subschemas with a dynamic anchor. The name of $recursiveAnchor is empty.
	dynamic map[string]*jsonNode
	// known has the imports and the subschemas with an $id of the whole text, by their addresses.
	known map[string]*jsonNode
}

// jsonParser parses a schema and its imports.
type jsonParser struct {
	nodes    map[*jsonValue]*jsonNode
	roots    map[*Source]*jsonNode
	anywhere map[string]*jsonNode                 // the known addresses of all texts
	members  map[*jsonValue]map[string]*jsonValue // of the objects through which a reference has led
	dynamics map[string]int                       // how many subschemas have each dynamic anchor
	dynamic  bool
	budget   int
	// keepsDynamic leaves the dynamic references to the check of a document. anchored has their possible targets.
	keepsDynamic bool
	anchored     []*jsonNode
}

func parseJSON(src *Source) (Schema, error) {
	s, err := linkJSON(src, false)
	if err != nil {
		return nil, err
	}
	if !s.dynamic {
		s.checked = s.root
	} else if exact, err := linkJSON(src, true); err == nil {
		s.checked = exact.root
	}
	return s, nil
}

func linkJSON(src *Source, keepsDynamic bool) (*jsonSchema, error) {
	p := jsonParser{
		nodes: map[*jsonValue]*jsonNode{}, roots: map[*Source]*jsonNode{}, anywhere: map[string]*jsonNode{},
		members: map[*jsonValue]map[string]*jsonValue{}, dynamics: map[string]int{}, budget: jsonBudgetBase,
		keepsDynamic: keepsDynamic,
	}
	s := &jsonSchema{}
	err := eachSource(src, func(name string, part *Source) (err error) {
		if s.root, err = p.text(name, part); err == nil {
			s.texts = append(s.texts, s.root.value)
		}
		return err
	})
	if err == nil {
		err = p.link(s.root)
	}
	if err != nil {
		return nil, err
	}
	s.dynamic = p.dynamic
	return s, nil
}

// text parses one text whose imports have been parsed.
func (p *jsonParser) text(name string, src *Source) (*jsonNode, error) {
	tree, err := parseJSONTree(src.Text, false)
	if err != nil {
		return nil, err
	}
	p.budget += jsonBudgetPerByte * len(src.Text)
	outer := &jsonScope{address: jsonAddress(jsonBase, name), draft: 7, known: map[string]*jsonNode{}}
	root, err := p.node(tree, outer, &trail{name: name + "#"})
	if err != nil {
		return nil, err
	}
	p.roots[src] = root
	for _, imp := range src.Imports {
		for _, base := range []*url.URL{jsonBase, root.scope.address} {
			if _, err := p.publish(outer, base, imp.Name, p.roots[imp.Source]); err != nil {
				return nil, err
			}
		}
	}
	return root, nil
}

func (p *jsonParser) spend(bytes int) error {
	p.budget -= bytes
	if p.budget < 0 {
		return errors.New("the schema is too large if its addresses and constants are written out")
	}
	return nil
}

// jsonAddress resolves a reference, and removes its fragment.
func jsonAddress(base *url.URL, ref string) *url.URL {
	ref, _, _ = strings.Cut(ref, "#")
	u, err := url.Parse(ref)
	if err != nil {
		u = &url.URL{Path: ref}
	}
	return base.ResolveReference(u)
}

// jsonDraft returns the draft that has this address, or 0.
func jsonDraft(address string) int {
	address, _, _ = strings.Cut(address, "#")
	_, address, _ = strings.Cut(address, "://")
	return jsonDrafts[address]
}

// publish makes a node known by an address. In a text the last node counts, so an import counts before an $id.
func (p *jsonParser) publish(scope *jsonScope, base *url.URL, name string, n *jsonNode) (*url.URL, error) {
	address := jsonAddress(base, name)
	key := address.String()
	scope.known[key], p.anywhere[key] = n, n
	return address, p.spend(len(base.Path) + len(key))
}

// enter returns the scope of a node, and notes its $id and its anchors.
func (p *jsonParser) enter(n *jsonNode, scope *jsonScope) (*jsonScope, error) {
	declared, _ := n.value.stringAt("$schema")
	draft, key := cmp.Or(jsonDraft(declared), scope.draft), "$id"
	if draft == 4 {
		key = "id"
	}
	id, _ := n.value.stringAt(key)
	if draft <= 7 && scope.root != nil && n.value.get("$ref") != nil {
		id = ""
	}
	id, anchor, _ := strings.Cut(id, "#")
	if id != "" || scope.root == nil {
		address, err := p.publish(scope, scope.address, id, n)
		if err != nil {
			return nil, err
		}
		scope = &jsonScope{root: n, address: address, draft: draft, known: scope.known}
	}
	plain, _ := n.value.stringAt("$anchor")
	dynamic, isDynamic := n.value.stringAt("$dynamicAnchor")
	for _, name := range []string{anchor, plain, dynamic} {
		if name != "" && scope.anchors == nil {
			scope.anchors = map[string]*jsonNode{}
		}
		if name != "" {
			scope.anchors[name] = n
		}
	}
	if recursive := n.value.get("$recursiveAnchor"); isDynamic || recursive != nil && recursive.text == "true" {
		p.dynamics[dynamic]++
		p.dynamic = p.dynamic || p.dynamics[dynamic] > 1 // With one anchor, a dynamic reference is a plain one.
		if p.keepsDynamic && (isDynamic || n == scope.root) {
			if scope.dynamic == nil {
				scope.dynamic = map[string]*jsonNode{}
			}
			scope.dynamic[dynamic] = n
			p.anchored = append(p.anchored, n)
		}
	}
	return scope, nil
}

// link resolves the references of all nodes that root uses. As in other registries, an unused definition may have an
// unknown reference.
func (p *jsonParser) link(root *jsonNode) error {
	used, seen := []*jsonNode{root}, map[*jsonNode]bool{root: true}
	for i := 0; i < len(used); i++ {
		if err := p.replaceReferences(used[i]); err != nil {
			return err
		}
		used = append(used, p.anchored...)
		p.anchored = nil
		for _, rule := range used[i].rules {
			for _, sub := range rule.subs {
				if !seen[sub] {
					seen[sub] = true
					used = append(used, sub)
				}
			}
		}
	}
	for _, n := range used {
		if err := n.complete(0); err != nil {
			return err
		}
	}
	if p.keepsDynamic {
		for _, n := range used {
			n.target = nil // The check must pass each scope on its way.
		}
	}
	return nil
}

// replaceReferences makes the targets of a node's references members of its allOf.
func (p *jsonParser) replaceReferences(n *jsonNode) error {
	for _, keyword := range []string{"$ref", "$recursiveRef", "$dynamicRef"} {
		ref := n.rule(keyword)
		if ref == noJSONRule || jsonDraft(ref.text) != 0 { // A reference to a draft stays a rule.
			continue
		}
		target, err := p.find(ref.text, n.scope)
		if err != nil {
			return n.at.to("/", keyword).errorf("%w", err)
		}
		if _, anchor, _ := strings.Cut(ref.text, "#"); keyword != "$ref" && target.scope.dynamic[anchor] == target {
			ref.subs = []*jsonNode{target}
			continue
		}
		n.rules = slices.DeleteFunc(n.rules, func(r jsonRule) bool { return r.name == keyword })
		if !n.has("allOf") {
			n.rules = append(n.rules, jsonRule{name: "allOf"})
		}
		all := n.rule("allOf")
		all.subs = append(all.subs, target)
	}
	return nil
}

// find returns the target of a reference.
func (p *jsonParser) find(ref string, scope *jsonScope) (*jsonNode, error) {
	name, fragment, _ := strings.Cut(ref, "#")
	n := scope.root
	if name != "" {
		full, plain := jsonAddress(scope.address, name).String(), jsonAddress(jsonBase, name).String()
		if err := p.spend(len(scope.address.Path) + len(full)); err != nil {
			return nil, err
		}
		n = cmp.Or(scope.known[full], scope.known[plain], p.anywhere[full], p.anywhere[plain])
	}
	if n == nil { // rule G13
		return nil, fmt.Errorf("%.200q is not among the references of the schema", name)
	}
	if decoded, err := url.PathUnescape(fragment); err == nil {
		fragment = decoded
	}
	if fragment == "" {
		return n, nil
	}
	if pointer, ok := strings.CutPrefix(fragment, "/"); ok {
		return p.follow(n, pointer)
	}
	if n = n.scope.anchors[fragment]; n == nil {
		return nil, fmt.Errorf("no subschema has the anchor %.200q", fragment)
	}
	return n, nil
}

// follow returns the subschema at a JSON pointer. It may be below an unknown keyword.
func (p *jsonParser) follow(from *jsonNode, pointer string) (*jsonNode, error) {
	v, scope := from.value, from.scope
	for step := range strings.SplitSeq(pointer, "/") {
		if p.members[v] == nil {
			p.members[v] = make(map[string]*jsonValue, len(v.items))
			for i, item := range v.items {
				p.members[v][v.step(i)] = item
			}
		}
		if v = p.members[v][strings.ReplaceAll(strings.ReplaceAll(step, "~1", "/"), "~0", "~")]; v == nil {
			return nil, fmt.Errorf("there is no subschema at %.200q", "#/"+pointer)
		}
		if n := p.nodes[v]; n != nil {
			scope = n.scope
		}
	}
	return p.node(v, scope, from.at.to("/", pointer))
}

// step returns the name or the index of an item.
func (v *jsonValue) step(i int) string {
	if v.is(jsonObject) {
		return v.items[i].key
	}
	return strconv.Itoa(i)
}

// complete computes the fields of a node that depend on the subschemas for the same document. It refuses a cycle of
// them: no validator would end, and the comparison would prove a claim with the same claim.
func (n *jsonNode) complete(depth int) error {
	switch {
	case n.height < 0:
		return n.at.errorf("the schema refers to itself, and no property or item is in between")
	case depth+n.height > MaxDepth:
		return n.at.errorf("with its references, the schema has more than %d levels", MaxDepth)
	case n.height > 0:
		return nil
	}
	n.height, n.types = -1, n.own
	height := 1
	for i := range n.rules {
		rule := &n.rules[i]
		n.weight += rule.weight()
		for _, sub := range rule.subs {
			if !slices.Contains(jsonInPlace, rule.name) {
				break
			}
			if err := sub.complete(depth + 1); err != nil {
				return err
			}
			height = max(height, sub.height+1)
		}
		n.types &= rule.types()
	}
	n.height = height
	if all := n.rule("allOf").subs; len(all) == 1 && len(n.rules) == 1 && n.types == all[0].types {
		n.target = all[0].resolved()
	}
	return nil
}

// types returns the types that documents can have if they follow the rule.
func (r *jsonRule) types() (types jsonTypes) {
	switch r.name {
	case "enum", "const":
		for _, value := range r.list {
			types |= jsonTypeOf(value)
		}
	case "anyOf", "oneOf":
		for _, sub := range r.subs {
			types |= sub.types
		}
	case "allOf":
		types = jsonAllTypes
		for _, sub := range r.subs {
			types &= sub.types
		}
	default:
		types = jsonAllTypes
	}
	return types
}

func (r *jsonRule) weight() int {
	size := len(r.text)
	for _, text := range r.list {
		size += len(text)
	}
	for name := range r.byName {
		size += len(name)
	}
	return 1 + len(r.list) + len(r.subs) + size/bytesPerStep
}
