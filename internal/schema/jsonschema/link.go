package jsonschema

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"chronik/internal/schema"
	"chronik/internal/schema/jsontree"
	"chronik/internal/schema/walk"
)

// The bytes of all addresses and constants that the parser may compute. They can exceed those of the texts: each
// reference repeats the $id above it, and a reference can make a subschema out of a part of a constant.
const (
	budgetBase    = 1 << 20
	budgetPerByte = 16
)

// defaultBase is the address of a text without $id. Addresses are only names: nothing is loaded from them.
var defaultBase = &url.URL{Scheme: "schema", Path: "/"}

// drafts has the addresses of the drafts without their scheme.
var drafts = map[string]int{
	"json-schema.org/draft-04/schema":      4,
	"json-schema.org/draft-06/schema":      6,
	"json-schema.org/draft-07/schema":      7,
	"json-schema.org/draft/2019-09/schema": 2019,
	"json-schema.org/draft/2020-12/schema": 2020,
}

// resource is a text or a subschema with an $id. The references in it are relative to its address.
type resource struct {
	dialect
	root    *node
	address *url.URL
	anchors map[string]*node
	// dynamic has the subschemas with a dynamic anchor. The name of $recursiveAnchor is empty.
	dynamic map[string]*node
	// unlinked has the same subschemas until link reaches the resource. Only then can they become targets.
	unlinked []*node
	// known has the imports and the subschemas with an $id of the whole text, by their addresses.
	known map[string]*node
}

// parser parses a schema and its imports.
type parser struct {
	nodes    map[*jsontree.Value]*node
	roots    map[*schema.Source]*node
	anywhere map[string]*node                               // the known addresses of all texts
	members  map[*jsontree.Value]map[string]*jsontree.Value // of the objects through which a reference has led
	dynamics map[string]int                                 // how many subschemas have each dynamic anchor
	dynamic  bool
	budget   int
	// dialects has those that the imports declare, by their names and addresses. usesDialect means that one is named.
	dialects    map[string]dialect
	usesDialect bool
	// forValidation applies these dialects, and leaves the dynamic references to the check of a document.
	forValidation bool
}

// Parse parses a schema with its imports.
func Parse(src *schema.Source) (schema.Schema, error) {
	s, err := parseAndLink(src, false)
	if err != nil {
		return nil, err
	}
	if !s.dynamic {
		s.checked = s.root
	}
	if s.dynamic || s.usesDialect {
		if exact, err := parseAndLink(src, true); err == nil {
			s.checked = exact.root
		}
	}
	return s, nil
}

func parseAndLink(src *schema.Source, forValidation bool) (*parsedSchema, error) {
	p := parser{
		nodes: map[*jsontree.Value]*node{}, roots: map[*schema.Source]*node{}, anywhere: map[string]*node{},
		members: map[*jsontree.Value]map[string]*jsontree.Value{}, dynamics: map[string]int{}, budget: budgetBase,
		dialects: map[string]dialect{}, forValidation: forValidation,
	}
	s := &parsedSchema{}
	err := walk.EachSource(src, func(name string, part *schema.Source) (err error) {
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
	s.title, _ = s.root.value.StringAt("title")
	s.dynamic = p.dynamic
	s.usesDialect = p.usesDialect
	s.extendsDraft = p.dynamics["meta"] > 0 || p.dynamics[""] > 0
	return s, nil
}

// text parses one text whose imports have been parsed.
func (p *parser) text(name string, src *schema.Source) (*node, error) {
	tree, err := jsontree.Parse(src.Text, false)
	if err != nil {
		return nil, err
	}
	p.budget += budgetPerByte * len(src.Text)
	outer := &resource{
		address: resolveAddress(defaultBase, name), dialect: dialect{draft: 7}, known: map[string]*node{},
	}
	root, err := p.node(tree, outer, &jsontree.Path{Name: name + "#"})
	if err != nil {
		return nil, err
	}
	p.roots[src] = root
	if d, ok := root.declaredDialect(); ok {
		p.dialects[name] = d
		p.dialects[root.scope.address.String()] = d
	}
	for _, imp := range src.Imports {
		for _, base := range []*url.URL{defaultBase, root.scope.address} {
			if _, err := p.publish(outer, base, imp.Name, p.roots[imp.Source]); err != nil {
				return nil, err
			}
		}
	}
	return root, nil
}

func (p *parser) spend(bytes int) error {
	p.budget -= bytes
	if p.budget < 0 {
		return errors.New("the schema is too large if its addresses and constants are written out")
	}
	return nil
}

// resolveAddress resolves a reference, and removes its fragment.
func resolveAddress(base *url.URL, ref string) *url.URL {
	ref, _, _ = strings.Cut(ref, "#")
	u, err := url.Parse(ref)
	if err != nil {
		u = &url.URL{Path: ref}
	}
	return base.ResolveReference(u)
}

// draftOf returns the draft that has this address, or 0.
func draftOf(address string) int {
	address, _, _ = strings.Cut(address, "#")
	_, address, _ = strings.Cut(address, "://")
	return drafts[address]
}

// publish makes a node known by an address. In a text the last node counts, so an import counts before an $id.
func (p *parser) publish(scope *resource, base *url.URL, name string, n *node) (*url.URL, error) {
	address := resolveAddress(base, name)
	key := address.String()
	scope.known[key], p.anywhere[key] = n, n
	return address, p.spend(len(base.Path) + len(key))
}

// dialectOf returns the dialect that a node names in $schema, or else that of the scope around it.
func (p *parser) dialectOf(n *node, scope *resource) dialect {
	declared, _ := n.value.StringAt("$schema")
	if draft := draftOf(declared); draft != 0 {
		return dialect{draft: draft}
	}
	if d, ok := p.dialects[strings.TrimSuffix(declared, "#")]; ok && declared != "" {
		p.usesDialect = true
		if p.forValidation {
			return d
		}
	}
	return scope.dialect
}

// enter returns the scope of a node, and notes its $id and its anchors.
func (p *parser) enter(n *node, scope *resource) (*resource, error) {
	d := p.dialectOf(n, scope)
	key := "$id"
	if d.draft == 4 {
		key = "id"
	}
	id, _ := n.value.StringAt(key)
	if d.draft <= 7 && scope.root != nil && n.value.Get("$ref") != nil {
		id = ""
	}
	id, anchor, _ := strings.Cut(id, "#")
	if id != "" || scope.root == nil {
		address, err := p.publish(scope, scope.address, id, n)
		if err != nil {
			return nil, err
		}
		scope = &resource{root: n, address: address, dialect: d, known: scope.known}
	}
	plain, _ := n.value.StringAt("$anchor")
	dynamic, isDynamic := n.value.StringAt("$dynamicAnchor")
	for _, name := range []string{anchor, plain, dynamic} {
		if name != "" && scope.anchors == nil {
			scope.anchors = map[string]*node{}
		}
		if name != "" {
			scope.anchors[name] = n
		}
	}
	if recursive := n.value.Get("$recursiveAnchor"); isDynamic || (recursive != nil && recursive.Text == "true") {
		p.dynamics[dynamic]++
		p.dynamic = p.dynamic || p.dynamics[dynamic] > 1 // With one anchor, a dynamic reference is a plain one.
		if p.forValidation && (isDynamic || n == scope.root) {
			if scope.dynamic == nil {
				scope.dynamic = map[string]*node{}
			}
			scope.dynamic[dynamic] = n
			scope.unlinked = append(scope.unlinked, n)
		}
	}
	return scope, nil
}

// link resolves the references of all nodes that root uses. As in other registries, an unused definition may have an
// unknown reference.
func (p *parser) link(root *node) error {
	used, seen := []*node{root}, map[*node]bool{root: true}
	for i := 0; i < len(used); i++ {
		if err := p.replaceReferences(used[i]); err != nil {
			return err
		}
		if scope := used[i].scope; scope != nil {
			used = append(used, scope.unlinked...)
			scope.unlinked = nil
		}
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
	if p.forValidation {
		for _, n := range used {
			n.target = nil // The check must pass each scope on its way.
		}
	}
	return nil
}

// replaceReferences makes the targets of a node's references members of its allOf.
func (p *parser) replaceReferences(n *node) error {
	for _, keyword := range []string{"$ref", "$recursiveRef", "$dynamicRef"} {
		ref := n.rule(keyword)
		if ref == noRule || draftOf(ref.text) != 0 { // A reference to a draft stays a rule.
			continue
		}
		target, err := p.find(ref.text, n.scope)
		if err != nil {
			return n.at.To("/", keyword).Errorf("%w", err)
		}
		if _, anchor, _ := strings.Cut(ref.text, "#"); keyword != "$ref" && target.scope.dynamic[anchor] == target {
			ref.subs = []*node{target}
			continue
		}
		n.rules = slices.DeleteFunc(n.rules, func(r rule) bool { return r.name == keyword })
		if !n.has("allOf") {
			n.rules = append(n.rules, rule{name: "allOf"})
		}
		all := n.rule("allOf")
		all.subs = append(all.subs, target)
	}
	return nil
}

// find returns the target of a reference.
func (p *parser) find(ref string, scope *resource) (*node, error) {
	name, fragment, _ := strings.Cut(ref, "#")
	n := scope.root
	if name != "" {
		full, plain := resolveAddress(scope.address, name).String(), resolveAddress(defaultBase, name).String()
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
func (p *parser) follow(from *node, pointer string) (*node, error) {
	v, scope := from.value, from.scope
	for step := range strings.SplitSeq(pointer, "/") {
		if p.members[v] == nil {
			p.members[v] = make(map[string]*jsontree.Value, len(v.Items))
			for i, item := range v.Items {
				p.members[v][v.NameOf(i)] = item
			}
		}
		if v = p.members[v][strings.ReplaceAll(strings.ReplaceAll(step, "~1", "/"), "~0", "~")]; v == nil {
			return nil, fmt.Errorf("there is no subschema at %.200q", "#/"+pointer)
		}
		if n := p.nodes[v]; n != nil {
			scope = n.scope
		}
	}
	return p.node(v, scope, from.at.To("/", pointer))
}

// complete computes the fields of a node that depend on the subschemas for the same document. It refuses a cycle of
// them: no validator would end, and the comparison would prove a claim with the same claim.
func (n *node) complete(depth int) error {
	switch {
	case n.height < 0:
		return n.at.Errorf("the schema refers to itself, and no property or item is in between")
	case depth+n.height > schema.MaxDepth:
		return n.at.Errorf("with its references, the schema has more than %d levels", schema.MaxDepth)
	case n.height > 0:
		return nil
	}
	n.height, n.types = -1, n.own
	height := 1
	for i := range n.rules {
		rule := &n.rules[i]
		n.weight += rule.weight()
		for _, sub := range rule.subs {
			if !slices.Contains(inPlaceRules, rule.name) {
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
func (r *rule) types() (types typeSet) {
	switch r.name {
	case "enum", "const":
		for _, value := range r.list {
			types |= typeOfConstant(value)
		}
	case "anyOf", "oneOf":
		for _, sub := range r.subs {
			types |= sub.types
		}
	case "allOf":
		types = allTypes
		for _, sub := range r.subs {
			types &= sub.types
		}
	default:
		types = allTypes
	}
	return types
}

func (r *rule) weight() int {
	size := len(r.text)
	for _, text := range r.list {
		size += len(text)
	}
	for name := range r.byName {
		size += len(name)
	}
	return 1 + len(r.list) + len(r.subs) + size/walk.BytesPerStep
}
