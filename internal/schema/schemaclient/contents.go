package schemaclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"sync"

	"chronik/internal/base/task"
)

// each calls f for all items, several at a time. It stops at the first error.
func each[T any](ctx context.Context, items []T, f func(context.Context, int, T) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	_ = task.Each(len(items), parallel, func(i int) error { // the context keeps the first error
		if err := f(ctx, i, items[i]); err != nil {
			cancel(err)
		}
		return ctx.Err()
	})
	return context.Cause(ctx)
}

// Subject is a row of the list of subjects.
type Subject struct {
	Subject string `json:"subject"`
	// Format and ID are those of the newest version.
	Format string `json:"format"`
	ID     int32  `json:"id"`
	// Level is the compatibility level in force.
	Level    string  `json:"level"`
	Versions []int32 `json:"versions"`
	// Deleted has the soft-deleted versions, if the caller has asked for them.
	Deleted []int32 `json:"deleted_versions,omitempty"`
}

// List describes all subjects. With deleted, it includes soft-deleted subjects and versions.
func (c *Client) List(ctx context.Context, deleted bool) ([]Subject, error) {
	names, err := c.Subjects(ctx, deleted)
	if err != nil {
		return nil, err
	}
	list := make([]Subject, len(names))
	err = each(ctx, names, func(ctx context.Context, i int, name string) (err error) {
		list[i], err = c.describe(ctx, name, deleted)
		if HasCode(err, CodeNoSubject, CodeNoVersion) {
			return nil
		}
		return err
	})
	// A subject may be deleted while the list is read.
	return slices.DeleteFunc(list, func(s Subject) bool { return s.Subject == "" }), err
}

// describe returns an empty Subject if there is no version.
func (c *Client) describe(ctx context.Context, name string, deleted bool) (Subject, error) {
	live, gone, err := c.versionsByState(ctx, name, deleted)
	all := slices.Concat(gone, live)
	if err != nil || len(all) == 0 {
		return Subject{}, err
	}
	newest, err := c.ByVersion(ctx, SubjectVersion{name, all[len(all)-1]})
	if err != nil {
		return Subject{}, err
	}
	level, err := c.InForce(ctx, Level, name)
	return Subject{name, string(newest.Format()), newest.ID, level, append([]int32{}, live...), gone}, err
}

// versionsByState returns the versions of a subject, and with deleted also the soft-deleted ones.
func (c *Client) versionsByState(ctx context.Context, name string, deleted bool) (live, gone []int32, err error) {
	// In this order, a version that is registered between the requests does not look deleted.
	if deleted {
		if gone, err = c.Versions(ctx, name, true); err != nil {
			return nil, nil, err
		}
	}
	live, err = c.Versions(ctx, name, false)
	return live, slices.DeleteFunc(gone, func(v int32) bool {
		_, found := slices.BinarySearch(live, v)
		return found
	}), err
}

// Contents is a whole registry in memory, as far as the user may read it.
type Contents struct {
	client   *Client
	url      string
	versions map[SubjectVersion]*version
	// settings has the global settings at "", those of each context, and the own ones of subjects.
	settings map[string]Settings
}

type version struct {
	*Schema
	deleted bool
}

// Contents reads all versions and levels.
func (c *Client) Contents(ctx context.Context) (*Contents, error) {
	all := &Contents{client: c, versions: map[SubjectVersion]*version{}, settings: map[string]Settings{}}
	names, err := c.Subjects(ctx, true)
	if err == nil {
		err = all.readVersions(ctx, c, names)
	}
	if err == nil {
		err = all.readSettings(ctx, c, names)
	}
	all.url = c.String()
	if err != nil {
		return nil, fmt.Errorf("cannot read %s: %w", all.url, err)
	}
	return all, nil
}

func (all *Contents) readVersions(ctx context.Context, c *Client, names []string) error {
	var mu sync.Mutex
	err := each(ctx, names, func(ctx context.Context, _ int, name string) error {
		live, gone, err := c.versionsByState(ctx, name, true)
		mu.Lock()
		defer mu.Unlock()
		for i, v := range slices.Concat(gone, live) {
			all.versions[SubjectVersion{name, v}] = &version{deleted: i < len(gone)}
		}
		return err
	})
	if err != nil {
		return err
	}
	return each(ctx, all.subjectVersions(), func(ctx context.Context, _ int, p SubjectVersion) error {
		s, err := c.ByVersion(ctx, p)
		if err != nil {
			return fmt.Errorf("%s: %w", p, err)
		}
		s.Version, all.versions[p].Schema = p.Version, s
		return nil
	})
}

func (all *Contents) readSettings(ctx context.Context, c *Client, names []string) error {
	owners := append([]string{""}, names...)
	for _, name := range names {
		owners = append(owners, ContextOf(name))
	}
	slices.Sort(owners)
	var mu sync.Mutex
	return each(ctx, slices.Compact(owners), func(ctx context.Context, _ int, owner string) error {
		own, err := c.settings(ctx, Level, owner)
		if err == nil && own == nil && owner == ContextOf(owner) { // registries differ in the default of a context
			own = Settings{}
			own[Level.field], err = c.InForce(ctx, Level, owner)
		}
		mu.Lock()
		defer mu.Unlock()
		if len(own) > 0 {
			all.settings[owner] = own
		}
		return err
	})
}

// inForce returns the value of a setting for a subject or a context. An option that is off is nil, because some
// registries show such options and others leave them out.
func (all *Contents) inForce(owner, name string) any {
	value, own := all.settings[owner][name]
	if !own {
		value = all.settings[ContextOf(owner)][name]
	}
	if value == false {
		return nil
	}
	return value
}

// Len returns the number of versions.
func (all *Contents) Len() int { return len(all.versions) }

// Live returns the versions that are not deleted, by subject and number.
func (all *Contents) Live() (live []*Schema) {
	for _, p := range all.subjectVersions() {
		if v := all.versions[p]; !v.deleted {
			live = append(live, v.Schema)
		}
	}
	return live
}

// Levels returns the compatibility levels of subjects that have their own, and of contexts. The global one is at "".
func (all *Contents) Levels() map[string]string {
	levels := map[string]string{}
	for owner, settings := range all.settings {
		if level, ok := settings[Level.field].(string); ok {
			levels[owner] = level
		}
	}
	return levels
}

// subjectVersions returns all versions by subject and number.
func (all *Contents) subjectVersions() []SubjectVersion {
	return slices.SortedFunc(maps.Keys(all.versions), func(a, b SubjectVersion) int {
		return cmp.Or(cmp.Compare(a.Subject, b.Subject), cmp.Compare(a.Version, b.Version))
	})
}

// ByVersion implements VersionFinder.
func (all *Contents) ByVersion(_ context.Context, p SubjectVersion) (*Schema, error) {
	if v := all.versions[p]; v != nil {
		return v.Schema, nil
	}
	return nil, errors.New("this version does not exist")
}

// highestID returns the highest id that the context of a version has ever assigned. It is 0 if the registry does not
// report it.
func (c *Client) highestID(ctx context.Context, s *Schema) (int32, error) {
	answer, err := get[struct {
		MaxID int32 `json:"maxId"`
	}](ctx, c, fmt.Sprintf("/schemas/ids/%d?fetchMaxId=true&subject=%s", s.ID, url.QueryEscape(s.Subject)))
	if HasCode(err, CodeNoSchema) { // some registries hide the schema of a soft-deleted version
		return 0, nil
	}
	return answer.MaxID, err
}
