package schemaregistry

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"chronik/internal/acl"
	"chronik/internal/record"
	"chronik/internal/schema"
)

// maxVersions is the limit of a subject, with the versions that are deleted softly (rule G17).
const maxVersions = 10_000

// draft is the schema in a request.
type draft struct {
	definition
	// id and version are 0 unless the client has chosen them.
	id, version int32
	// ownMetadata and ownRules: the request has the field, so the new version does not inherit it.
	ownMetadata, ownRules bool
	parsed                schema.Schema // nil until it is needed
}

// draftFields are the fields that a request with a schema may have. The last ones come from earlier answers.
var draftFields = []string{
	"schema", "schemaType", "references", "metadata", "ruleSet", "id", "version", "subject", "guid", "ts", "deleted",
}

// readDraft reads the schema in the body, and checks the right to read its references.
func (c *call) readDraft() (*draft, error) {
	if len(c.body) == 0 {
		return nil, invalidSchema.Errorf("Empty schema")
	}
	var sent fields
	var r registered
	if err := errors.Join(c.decodeBody(&sent), c.decodeBody(&r)); err != nil {
		return nil, err
	}
	for name, raw := range sent {
		if !slices.Contains(draftFields, name) && essence(raw) != nil { // rule G15
			return nil, invalidSchema.Errorf("this registry cannot keep the field %q", name)
		}
	}
	d := &draft{
		definition: r.definition, id: max(r.ID, 0), version: max(r.Version, 0),
		ownMetadata: isObject(r.Metadata), ownRules: isObject(r.RuleSet),
	}
	d.dropEmpty()
	switch {
	case strings.TrimSpace(d.Schema) == "":
		return nil, invalidSchema.Errorf("Empty schema")
	case !slices.Contains(schema.Formats, d.format()):
		return nil, invalidSchema.Errorf("unknown schemaType %q: want AVRO, JSON or PROTOBUF", d.Type)
	case d.Metadata != nil && !d.ownMetadata, d.RuleSet != nil && !d.ownRules:
		return nil, invalidSchema.Errorf("metadata and ruleSet must be objects")
	case len(d.References) > maxImports:
		return nil, invalidSchema.Errorf("a schema may import at most %d others", maxImports)
	}
	return d, c.checkReferences(d)
}

func isObject(raw json.RawMessage) bool { return len(raw) > 0 && raw[0] == '{' }

// checkReferences replaces the version "latest" by its number, and drops references that are repeated.
func (c *call) checkReferences(d *draft) error {
	var all []reference
	for _, ref := range d.References {
		place := ref.target(c.subject)
		if err := c.needsVersion(place); err != nil {
			return err
		}
		if ref.Version == latest {
			v, err := pick(place.subject, c.view.snapshot(place.subject).selected(false), latest)
			if err != nil {
				return invalidSchema.Errorf("a reference names the subject %s, which does not exist", place.subject)
			}
			ref.Version = v.number
		}
		i := slices.IndexFunc(all, func(other reference) bool { return other.Name == ref.Name })
		switch {
		case i < 0:
			all = append(all, ref)
		case all[i] != ref:
			return invalidSchema.Errorf("two references have the name %q", ref.Name)
		}
	}
	d.References = all
	return nil
}

// match returns the version that equals a draft, or nil. If there is none, it also returns the draft as it would be
// stored. A text that is stored byte for byte is not parsed.
func (c *call) match(d *draft, s *snapshot, versions []*version) (v *version, stored *definition, err error) {
	if v := withHash(versions, d.hash()); v != nil {
		return v, nil, nil
	}
	if d.parsed, _, err = c.parse(c.subject, &d.definition); err != nil {
		return nil, nil, err
	}
	normalize := c.flag("normalize") || string(s.effective()["normalize"]) == "true"
	if err = c.working.do(c.ctx, func() { stored = canonical(d.definition, d.parsed, normalize) }); err != nil {
		return nil, nil, err
	}
	v, err = c.find(versions, stored, d.parsed, normalize)
	return v, stored, err
}

func lookUp(c *call) (any, error) {
	versions, err := c.versionsOfSubject()
	if err != nil {
		return nil, err
	}
	d, err := c.readDraft()
	if err != nil {
		return nil, err
	}
	v, _, err := c.match(d, c.view.snapshot(c.subject), versions)
	switch {
	case err != nil:
		return nil, err
	case v == nil:
		return nil, unknownSchema.Errorf("Schema not found")
	}
	return c.shown(v)
}

// errOutOfDate is the error of a registration whose subject or references have changed while it was checked (rule G2).
var errOutOfDate = errors.New("the subject has changed")

func register(c *call) (any, error) {
	if isContext(c.subject) {
		return nil, invalidSubject.Errorf("the subject has no name")
	}
	if err := errors.Join(checkSubject(c.subject), c.needs(acl.Write, c.subject)); err != nil {
		return nil, err
	}
	d, err := c.readDraft()
	if err != nil {
		return nil, err
	}
	var id int32
	waited := c.turns.do(c.ctx, c.subject, func() {
		for err = errOutOfDate; errors.Is(err, errOutOfDate); {
			id, err = c.tryRegister(d)
		}
	})
	if waited != nil {
		return nil, waited
	}
	return map[string]int32{"id": id}, err
}

// newVersion is a registration that has passed all checks.
type newVersion struct {
	registered // ID is 0 if the registry chooses it
	// after is the subject as it was checked, and imports are the versions that the references named then.
	after   *snapshot
	imports []*version
}

func (c *call) tryRegister(d *draft) (int32, error) {
	n := &newVersion{after: c.view.snapshot(c.subject)}
	for _, ref := range d.References {
		n.imports = append(n.imports, c.view.at(ref.target(c.subject)))
	}
	plan := c.planVersion
	if n.after.effectiveMode() == modeImport {
		plan = c.planImport
	}
	existing, err := plan(d, n)
	switch {
	case err != nil:
		return 0, err
	case existing != nil:
		return existing.id, nil
	case len(n.after.versions) >= maxVersions:
		return 0, NotPermitted.Errorf("the subject %s has %d versions, which is the limit", c.subject, maxVersions)
	}
	n.Subject = c.subject
	err = c.write(fmt.Sprint("register ", slot{n.Subject, n.Version}), func() ([]change, error) { return c.decide(n) })
	if err != nil {
		return 0, err
	}
	return n.ID, nil
}

// planVersion checks a registration and fills in n, unless the subject has the schema already.
func (c *call) planVersion(d *draft, n *newVersion) (existing *version, err error) {
	s := n.after
	live := s.selected(false)
	v, stored, err := c.match(d, s, live)
	if err == nil && v == nil && len(live) > 0 {
		v, stored, err = c.inherit(d, stored, live)
	}
	if err != nil || v != nil && (d.id == 0 || d.id == v.id) {
		return v, err
	}
	if n.Version, err = nextNumber(s); err != nil {
		return nil, err
	}
	if err := errors.Join(s.checkWritable(), s.checkKnownConfig(), checkPlace(d, n)); err != nil {
		return nil, err
	}
	reasons, err := c.conflicts(d, s, live)
	if err != nil {
		return nil, err
	}
	if len(reasons) > 0 {
		return nil, incompatible.Errorf("Schema being registered is incompatible with an earlier schema for subject "+
			"%q: %s", c.subject, strings.Join(reasons, "; "))
	}
	// A schema that was deleted softly gets its old id, and so its old text (rule G9).
	v, err = c.find(s.versions, stored, d.parsed, false)
	if v != nil && len(v.references) == len(stored.References) {
		stored, err = c.definitionOf(v)
	}
	if err != nil {
		return nil, err
	}
	n.definition = *stored
	return nil, nil
}

// inherit gives a definition the data contract of the latest version, as far as the request has none. Otherwise a
// client that knows no contracts would end the encryption of fields. It returns the version that equals the result.
func (c *call) inherit(d *draft, stored *definition, live []*version) (*version, *definition, error) {
	last, err := c.definitionOf(live[len(live)-1])
	if err != nil || last.Metadata == nil && last.RuleSet == nil {
		return nil, stored, err
	}
	if !d.ownMetadata {
		stored.Metadata = last.Metadata
	}
	if !d.ownRules {
		stored.RuleSet = last.RuleSet
	}
	v, err := c.find(live, stored, d.parsed, c.flag("normalize"))
	return v, stored, err
}

func nextNumber(s *snapshot) (int32, error) {
	if len(s.versions) == 0 {
		return 1, nil
	}
	last := s.versions[len(s.versions)-1]
	if last.number == math.MaxInt32 {
		return 0, NotPermitted.Errorf("no number follows %v", last.slot)
	}
	return last.number + 1, nil
}

// checkPlace refuses an id or a version that a client chooses outside of an import, and deleted references.
func checkPlace(d *draft, n *newVersion) error {
	switch {
	case d.id != 0:
		return NotPermitted.Errorf("a client may choose the id only in the mode IMPORT")
	case d.version != 0 && d.version != n.Version:
		return invalidSchema.Errorf("the next version is %d, not %d", n.Version, d.version)
	}
	for _, v := range n.imports {
		if v != nil && v.deleted {
			return invalidSchema.Errorf("a reference names %v, which is deleted", v.slot)
		}
	}
	return nil
}

// planImport is planVersion in the mode IMPORT. The text is stored as it is, because an old registry may have accepted
// one that today's parsers refuse.
func (c *call) planImport(d *draft, n *newVersion) (existing *version, err error) {
	s := n.after
	if d.id == 0 {
		if v, _, err := c.match(d, s, s.selected(false)); v != nil || err != nil {
			return v, err // producers go on
		}
		return nil, NotPermitted.Errorf("the subject %s is in the mode IMPORT, so a schema needs its id", c.subject)
	}
	for _, v := range s.versions {
		same := v.id == d.id && v.hash == d.hash()
		switch {
		case same && (v.number == d.version || d.version == 0 && !v.deleted):
			return v, nil
		case v.number == d.version:
			return nil, NotPermitted.Errorf("%v exists, with another schema or id", v.slot)
		}
	}
	n.registered = registered{Version: d.version, ID: d.id, definition: d.definition}
	if d.version == 0 {
		n.Version, err = nextNumber(s)
	}
	return nil, err
}

// decide gives a new version its id, with the lock.
func (c *call) decide(n *newVersion) (changes []change, err error) {
	if c.view.snapshot(c.subject).stamp() != n.after.stamp() {
		return nil, errOutOfDate
	}
	for _, ref := range n.References {
		switch v := c.view.at(ref.target(c.subject)); {
		case v == nil:
			return nil, errNoReference(ref.target(c.subject))
		case !slices.Contains(n.imports, v):
			return nil, errOutOfDate
		}
	}
	context := contextOf(c.subject)
	highest, known := c.view.highest()[context]
	if n.ID, err = c.chooseID(context, highest, n); err != nil {
		return nil, err
	}
	if !known && context != defaultContext {
		changes = append(changes, put(key{Type: keyContext, Subject: context},
			map[string]string{"tenant": "default", "context": context}))
	}
	added := put(slot{c.subject, n.Version}.key(), schemaValue{registered: n.registered})
	if size, limit := record.HeaderSize+len(added.key)+len(added.value), c.opt.Cluster.MaxRecord(); size > limit {
		return nil, schemaTooLarge.Errorf("the schema needs a record of %d bytes, and max.message.bytes of the topic "+
			"%s is %d", size, Topic, limit)
	}
	return append(changes, added), nil
}

func (c *call) chooseID(context string, highest int32, n *newVersion) (int32, error) {
	h := n.hash()
	if n.ID != 0 {
		if users := c.view.usersOf(context, n.ID); len(users) > 0 && users[0].hash != h { // rule G9
			return 0, NotPermitted.Errorf("the id %d belongs to another schema", n.ID)
		}
		return n.ID, nil
	}
	if v := withHash(n.after.versions, h); v != nil && c.view.usersOf(context, v.id)[0].hash == h {
		return v.id, nil
	}
	if id, ok := c.view.idOf(context, h); ok {
		return id, nil
	}
	if highest == math.MaxInt32 {
		return 0, NotPermitted.Errorf("no id follows %d", highest)
	}
	return highest + 1, nil
}
