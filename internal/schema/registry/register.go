package registry

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"chronik/internal/schema"
	"chronik/internal/security/acl"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/record"
)

// maxVersions is the limit of a subject, with the versions that are deleted softly (rule G17).
const maxVersions = 10_000

// errOutOfDate is the error of a registration whose subject or references have changed while it was checked (rule G2).
var errOutOfDate = errors.New("the subject has changed")

// register adds a version. Without an id, its dry run is a check: it needs only the permission to read, and has the
// answer of a check. That permission is also enough if the subject has the schema already.
func register(c *call) (any, error) {
	if isContext(c.subject) {
		return nil, invalidSubject.Errorf("the subject has no name")
	}
	right := acl.Write
	if c.dry {
		right = acl.Describe
	}
	mustFind, refused := c.needsOrFinds(right)
	if err := errors.Join(checkSubject(c.subject), refused); err != nil {
		return nil, err
	}
	d, err := c.readDraft()
	if err == nil && c.dry && d.id != 0 {
		err = c.needs(acl.Write, c.subject)
	}
	var v *version
	if err == nil && mustFind {
		v, err = c.findRegistered(*d, right)
	}
	if err != nil {
		return nil, err
	}

	var waited error
	if v == nil {
		waited = c.turns.do(c.ctx, c.subject, func() {
			for err = errOutOfDate; errors.Is(err, errOutOfDate); {
				v, err = c.tryRegister(*d)
			}
		})
	}
	conflict, isConflict := errors.AsType[*conflictError](err)
	switch {
	case waited != nil:
		return nil, waited
	case c.dry && isConflict:
		return c.verdict(conflict.reasons), nil
	case err != nil:
		return nil, err
	case c.dry:
		answer := c.verdict(nil)
		if v != nil && c.flag("verbose") {
			answer["existing_version"] = v.number
		}
		return answer, nil
	}
	return c.registration(v, d)
}

// findRegistered returns the version that a registration would find without a change. It is for a user who lacks the
// right on the subject, and so gets only such a version.
func (c *call) findRegistered(sent draft, right acl.Operation) (*version, error) {
	if sent.id != 0 || sent.onlyContract {
		return nil, c.needsFound(right, c.subject, nil)
	}
	s := c.view.snapshot(c.subject)
	d, err := c.inherit(sent, s)
	if err != nil {
		return nil, err
	}
	v, _, err := c.match(d, s, d.candidates(s))
	if err != nil {
		return nil, err
	}
	return v, cmp.Or(c.needsFound(right, c.subject, v), c.checkInherited(d))
}

// conflictError is the refusal of an incompatible schema.
type conflictError struct {
	answer  error
	reasons []string
}

func (e *conflictError) Error() string { return e.answer.Error() }
func (e *conflictError) Unwrap() error { return e.answer }

func (c *call) errConflict(reasons []string) error {
	text := strings.Join(reasons, "; ")
	if c.flag("force") {
		text = "force=true does not skip the check in this registry, only the compatibility level NONE does; " + text
	}
	return &conflictError{reasons: reasons, answer: incompatible.Errorf("Schema being registered is incompatible "+
		"with an earlier schema for subject %q: %s", c.subject, text)}
}

// newVersion is a registration that has passed all checks.
type newVersion struct {
	schemaValue // ID is 0 if the registry chooses it
	// after is the subject as it was checked, and imports are the versions that the references named then.
	after   *snapshot
	imports []*version
	// rehearsal: this is the dry run of a step of an import. Its earlier steps would have set the mode of the context,
	// and added the references.
	rehearsal bool
}

// tryRegister returns the version that has the schema. After a dry run it may be nil.
func (c *call) tryRegister(sent draft) (_ *version, err error) {
	d, n := &sent, &newVersion{after: c.view.snapshot(c.subject)}
	if d.id == 0 {
		if d, err = c.inherit(sent, n.after); err != nil {
			return nil, err
		}
		if err := c.checkInherited(d); err != nil {
			return nil, err
		}
	}
	for _, ref := range d.References {
		n.imports = append(n.imports, c.view.at(ref.target(c.subject)))
	}
	n.rehearsal = c.dry && d.id != 0
	plan := c.planVersion
	if n.after.effectiveMode() == modeImport || (n.rehearsal && n.after.mode == nil) {
		plan = c.planImport
	}
	existing, err := plan(d, n)
	switch {
	case err != nil || existing != nil:
		return existing, err
	case len(n.after.versions) >= maxVersions:
		return nil, NotPermitted.Errorf("the subject %s has %d versions, which is the limit", c.subject, maxVersions)
	}
	n.Subject = c.subject
	place := slot{n.Subject, n.Version}
	err = c.write(fmt.Sprint("register ", place), func() ([]change, error) { return c.decide(n) })
	if err != nil || c.dry {
		return nil, err
	}
	if v := c.view.at(place); v != nil && v.id == n.ID {
		return v, nil
	}
	return nil, partition.ErrLeadershipLost // the view has not read the record; the repeated request finds it
}

// searched returns the versions that are not deleted. For a request with only a data contract, it returns only the
// latest one: if an older version answered it, producers would keep the rules that it wants to change.
func (d *draft) searched(s *snapshot) []*version {
	live := s.selected(false)
	if d.onlyContract {
		return live[len(live)-1:] // inherit has refused a subject without versions
	}
	return live
}

// candidates returns the versions that a registration may find. A request that names the next version finds none, so
// that an earlier schema can become the latest one again.
func (d *draft) candidates(s *snapshot) []*version {
	live := d.searched(s)
	next, _ := nextNumber(s) // planVersion reports the error
	switch {
	case d.version == latest:
		return live[max(0, len(live)-1):]
	case d.version != 0:
		return slices.DeleteFunc(live, func(v *version) bool { return v.number != d.version })
	case d.ownMetadata && d.properties().text(versionProperty) == strconv.Itoa(int(next)):
		return nil
	}
	return live
}

// planVersion checks a registration and fills in n, unless the subject has the schema already.
func (c *call) planVersion(d *draft, n *newVersion) (existing *version, err error) {
	s := n.after
	v, stored, err := c.match(d, s, d.candidates(s))
	if err != nil || (v != nil && (d.id == 0 || d.id == v.id)) {
		return v, err
	}
	if n.Version, err = nextNumber(s); err != nil {
		return nil, err
	}
	if err := errors.Join(s.checkWritable(), s.checkKnownConfig(), checkPlace(d, n)); err != nil {
		return nil, err
	}
	reasons, err := c.conflicts(d, s, s.selected(false))
	if err != nil {
		return nil, err
	}
	if len(reasons) > 0 {
		return nil, c.errConflict(reasons)
	}
	// A schema that was deleted softly gets its old id, and so its old text (rule G9).
	v, err = c.find(s.versions, stored, d.parsed, false)
	if v != nil && len(v.references) == len(stored.References) {
		stored, err = c.definitionOf(v)
	}
	if err != nil {
		return nil, err
	}
	number := int32(0)
	if d.version == latest || d.properties()[versionProperty] != nil {
		number = n.Version
	}
	n.definition = *stored.withNumber(number)
	return nil, nil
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
	case d.version > 0 && d.version != n.Version:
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
		if v, _, err := c.match(d, s, d.searched(s)); v != nil || err != nil {
			return v, err // producers go on
		}
		return nil, NotPermitted.Errorf("the subject %s is in the mode IMPORT, so a schema needs its id", c.subject)
	}
	for _, v := range s.versions {
		same := v.id == d.id && v.hash == d.hash()
		switch {
		case same && (v.number == d.version || (d.version <= 0 && !v.deleted)):
			return v, nil
		case v.number == d.version:
			return nil, NotPermitted.Errorf("%v exists, with another schema or id", v.slot)
		}
	}
	n.registered = registered{Version: d.version, ID: d.id, definition: d.definition}
	n.keepGUID(d.guid)
	if d.version <= 0 {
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
		case n.rehearsal:
		case v == nil:
			return nil, errNoReference(ref.target(c.subject))
		case !slices.Contains(n.imports, v):
			return nil, errOutOfDate
		}
	}
	context := schema.ContextOf(c.subject)
	highest, known := c.view.highest()[context]
	if n.ID, err = c.chooseID(context, highest, n); err != nil {
		return nil, err
	}
	if !known && context != schema.DefaultContext {
		changes = append(changes, put(key{Type: keyContext, Subject: context},
			map[string]string{"tenant": "default", "context": context}))
	}
	added := put(slot{c.subject, n.Version}.key(), n.schemaValue)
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
	if c.lost() { // rule G21
		return 0, errLost
	}
	highest = max(highest, c.view.summary().accepted.Floor, c.opt.Cluster.IDFloor())
	if highest == math.MaxInt32 {
		return 0, NotPermitted.Errorf("no id follows %d", highest)
	}
	return highest + 1, nil
}
