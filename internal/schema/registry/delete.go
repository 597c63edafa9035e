package registry

import (
	"fmt"
	"slices"

	"chronik/internal/security/acl"
)

// A version is deleted in two steps. After a soft deletion it leaves the lists, and is still found by its id. Only then
// can it be deleted permanently.

func (c *call) describeDeletion(of any) string {
	if c.flag("permanent") {
		return fmt.Sprintf("delete %v permanently", of)
	}
	return fmt.Sprintf("delete %v", of)
}

func deleteSubject(c *call) (any, error) {
	if err := c.needs(acl.Delete, c.subject); err != nil {
		return nil, err
	}
	var gone []*version
	err := c.write(c.describeDeletion("the subject "+c.subject), func() ([]change, error) {
		s := c.view.snapshot(c.subject)
		gone = s.selected(false)
		switch permanent := c.flag("permanent"); {
		case len(s.versions) == 0:
			return nil, errNoSubject(c.subject)
		case permanent && len(gone) > 0:
			return nil, subjectNotDeleted.Errorf("the subject %s must be deleted softly first", c.subject)
		case permanent:
			gone = s.versions
			return c.remove(s, gone)
		case len(gone) == 0:
			return nil, subjectIsDeleted.Errorf("%s is deleted softly; permanent=true removes it", c.subject)
		}
		upTo := deleteValue{c.subject, s.versions[len(s.versions)-1].number}
		return []change{put(key{Type: keyDelete, Subject: c.subject}, upTo)}, c.checkDeletion(s, gone)
	})
	if err != nil {
		return nil, err
	}
	return numbersOf(gone), nil
}

func deleteVersion(c *call) (any, error) {
	number, err := c.versionNumber()
	if err == nil {
		err = c.needs(acl.Delete, c.subject)
	}
	if err != nil {
		return nil, err
	}
	var v *version
	permanent := c.flag("permanent")
	describe := c.describeDeletion(fmt.Sprintf("version %s of %s", c.number, c.subject))
	err = c.write(describe, func() (_ []change, err error) {
		s := c.view.snapshot(c.subject)
		v, err = pick(c.subject, s.selected(permanent || number != latest), number)
		switch {
		case err != nil:
			return nil, err
		case permanent && !v.deleted:
			return nil, versionNotDeleted.Errorf("%v must be deleted softly first", v.slot)
		case permanent:
			return c.remove(s, []*version{v})
		case v.deleted:
			return nil, versionIsDeleted.Errorf("%v is deleted softly; permanent=true removes it", v.slot)
		}
		d, err := c.definitionOf(v)
		if err != nil {
			return nil, err
		}
		value := schemaValue{registered: registered{v.subject, v.number, v.id, *d}, Deleted: true}
		value.keepGUID(v.guid)
		return []change{put(v.key(), value)}, c.checkDeletion(s, []*version{v})
	})
	if err != nil {
		return nil, err
	}
	return v.number, nil
}

// checkDeletion returns why versions cannot be deleted. An importer that is deleted softly can still be read by its id,
// so it prevents a permanent deletion.
func (c *call) checkDeletion(s *snapshot, gone []*version) error {
	if err := s.checkWritable(); err != nil {
		return err
	}
	for _, v := range gone {
		for _, importer := range c.view.importersOf(v.slot) {
			if (importer.deleted && !v.deleted) || slices.Contains(gone, importer) {
				continue
			}
			if !c.sees(importer.subject) {
				return isReferenced.Errorf("a schema of another subject refers to %v", v.slot)
			}
			return isReferenced.Errorf("%v refers to %v", importer.slot, v.slot)
		}
	}
	return nil
}

// remove returns the records of a permanent deletion. The settings of a subject go with its last version.
func (c *call) remove(s *snapshot, gone []*version) ([]change, error) {
	changes := []change{c.ownRecord(c.topicID)} // rule G6
	for _, v := range gone {
		changes = append(changes, c.view.tombstones(v.key())...)
	}
	if len(gone) == len(s.versions) && s.config != nil {
		changes = append(changes, c.view.tombstones(key{Type: keyConfig, Subject: s.name})...)
	}
	if len(gone) == len(s.versions) && s.mode != nil {
		changes = append(changes, c.view.tombstones(key{Type: keyMode, Subject: s.name})...)
	}
	return changes, c.checkDeletion(s, gone)
}
