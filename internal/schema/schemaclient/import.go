package schemaclient

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
)

// The modes of a registry.
const (
	ModeReadWrite = "READWRITE"
	ModeReadOnly  = "READONLY"
	ModeImport    = "IMPORT"
)

// placeholderSubject has a schema for a moment, so that the target never assigns an id that the source has deleted.
const placeholderSubject = "chronik-import-placeholder"

// Import copies one registry into another. It does only the steps that the target still lacks, so a new Import goes
// on where an interrupted one has stopped.
type Import struct {
	// Copied, Present and Deleted count versions: those that are copied, those that the target has already, and those
	// that are soft-deleted in the target.
	Copied  int `json:"copied"`
	Present int `json:"present"`
	Deleted int `json:"deleted"`
	// Levels counts the subjects and contexts whose settings are copied. The registry itself counts as one.
	Levels int `json:"levels"`
	// Problems has a sentence for each conflict, and after Run for each step that the target has refused.
	Problems []string `json:"problems"`
	// Dropped has a sentence for each property of the source that the target does not get.
	Dropped []string `json:"dropped"`

	to             *Client
	dry            *Client // of the target's dry runs; nil if it has none
	writer         writer
	source, target *Contents
	modes          map[string]string // of the target, by context
	steps          []step
}

// step is a change of the target.
type step struct {
	name string
	do   func(context.Context) error
	// count is the counter that includes the step, or nil.
	count *int
}

// PlanImport reads the target and changes nothing. If the result has Problems, it must not be run.
func PlanImport(ctx context.Context, source *Contents, to *Client) (im *Import, err error) {
	im = &Import{source: source, to: to, writer: to, Problems: []string{}}
	if im.target, err = to.Contents(ctx); err != nil {
		return nil, err
	}
	if im.dry, err = to.DryRuns(ctx); err != nil {
		return nil, err
	}
	if err := im.findDropped(ctx); err != nil {
		return nil, err
	}
	im.findConflicts(ctx)
	order := im.source.referencesFirst()
	im.planCopies(order)
	slices.Reverse(order)
	im.planDeletions(order)
	im.planSettings()
	if err := im.planHighestIDs(ctx); err != nil {
		return nil, err
	}
	return im, im.readModes(ctx)
}

// findDropped names the properties that are not copied. Modes are among them, because a source is often closed for
// its move.
func (im *Import) findDropped(ctx context.Context) error {
	owners := []string{""}
	for _, p := range im.source.subjectVersions() {
		owners = append(owners, p.Subject, ContextOf(p.Subject))
	}
	slices.Sort(owners)
	owners = slices.Compact(owners)
	modes := make([]string, len(owners))
	err := each(ctx, owners, func(ctx context.Context, i int, owner string) (err error) {
		modes[i], err = im.source.client.Own(ctx, Mode, owner)
		if StatusOf(err) == http.StatusForbidden {
			modes[i] = "(not readable)"
		} else if StatusOf(err) == 0 && err != nil {
			return fmt.Errorf("cannot read %s: %w", im.source.url, err)
		}
		return nil // some registries have no modes
	})
	for i, owner := range owners {
		if modes[i] != "" && (modes[i] != ModeReadWrite || owner != ContextOf(owner)) {
			im.Dropped = append(im.Dropped, fmt.Sprintf("the mode %s of %s", modes[i], ownerName(owner)))
		}
	}
	im.Dropped = append(im.Dropped, "the times of the registrations",
		"the settings of subjects without versions, such as aliases, if there are any: the API does not list them")
	return err
}

// readModes reads the target's mode of each context of the source.
func (im *Import) readModes(ctx context.Context) error {
	im.modes = map[string]string{}
	contexts := im.source.highestByContext()
	contexts[""] = nil
	for _, owner := range slices.Sorted(maps.Keys(contexts)) {
		mode, err := im.to.InForce(ctx, Mode, owner)
		if err != nil {
			return err
		}
		im.modes[owner] = mode
		if len(im.steps) > 0 && mode != ModeReadWrite && mode != ModeImport {
			im.Problems = append(im.Problems, fmt.Sprintf("%s has the mode %s at %s", ownerName(owner), mode, im.to))
		}
	}
	return nil
}

// findConflicts finds the versions and ids that mean something else in the target.
func (im *Import) findConflicts(ctx context.Context) {
	type contextID struct {
		context string
		id      int32
	}
	taken := map[contextID]*Schema{}
	for _, p := range im.target.subjectVersions() {
		taken[contextID{ContextOf(p.Subject), im.target.versions[p].ID}] = im.target.versions[p].Schema
	}
	for _, p := range im.source.subjectVersions() {
		s, text := im.source.versions[p].Schema, ""
		switch other := taken[contextID{ContextOf(p.Subject), s.ID}]; {
		case im.target.versions[p] != nil:
			if text = versionDifference(ctx, im.source, im.target, p); text == "" {
				text = deletionDifference(im.target, im.source, p)
			}
		case other != nil && differentPart(ctx, im.source, im.target, s, other) != "":
			text = fmt.Sprintf("the id %d of %s belongs to another schema at %s: that of %s", s.ID, p, im.target.url,
				other.Place())
		}
		if text != "" {
			im.Problems = append(im.Problems, text)
		}
	}
}

// referencesFirst returns all versions, each one after its references. Apart from that, the versions of a subject keep
// their order. It uses no recursion, because the source decides how long a chain of references is.
func (all *Contents) referencesFirst() []*version {
	var order []*version
	entered, done := map[SubjectVersion]bool{}, map[SubjectVersion]bool{}
	stack := all.subjectVersions()
	slices.Reverse(stack)
	for len(stack) > 0 {
		p := stack[len(stack)-1]
		v := all.versions[p]
		if v != nil && !entered[p] {
			entered[p] = true
			for _, ref := range v.References {
				if target := ref.Target(p.Subject); !entered[target] {
					stack = append(stack, target)
				}
			}
			continue
		}
		stack = stack[:len(stack)-1]
		if v != nil && !done[p] {
			done[p], order = true, append(order, v)
		}
	}
	return order
}

func (im *Import) add(count *int, name string, do func(context.Context) error) {
	if count != nil {
		*count++
	}
	im.steps = append(im.steps, step{name, do, count})
}

func (im *Import) planCopies(order []*version) {
	for _, v := range order {
		if im.target.versions[v.Place()] != nil {
			im.Present++
			continue
		}
		im.add(&im.Copied, "copy "+v.Place().String(), func(ctx context.Context) error {
			s := *v.Schema
			if im.dry == nil { // another registry computes the guid, or refuses the field
				s.GUID = ""
			}
			_, err := im.writer.Register(ctx, s, false)
			return err
		})
	}
}

// planDeletions needs each version before its references, because a registry does not delete an imported version.
func (im *Import) planDeletions(order []*version) {
	for _, v := range order {
		if there := im.target.versions[v.Place()]; v.deleted && (there == nil || !there.deleted) {
			im.add(&im.Deleted, "soft-delete "+v.Place().String(), func(ctx context.Context) error {
				return im.writer.Delete(ctx, v.Place(), false)
			})
		}
	}
}

// planSettings comes after the deletions, because a subject can lose its settings with its last version.
func (im *Import) planSettings() {
	for _, owner := range slices.Sorted(maps.Keys(im.source.settings)) {
		if len(changedSettings(im.source, im.target, owner)) > 0 {
			im.add(&im.Levels, "copy the settings of "+ownerName(owner), func(ctx context.Context) error {
				return im.copySettings(ctx, owner)
			})
		}
	}
}

// copySettings also copies the other settings if the target refuses some.
func (im *Import) copySettings(ctx context.Context, owner string) error {
	all := im.source.settings[owner]
	err := im.writer.putSettings(ctx, Level, owner, all)
	if !HasCode(err, codeInvalidConfig) {
		return err
	}
	var names []string
	for _, name := range changedSettings(im.source, im.target, owner) {
		err := im.writer.putSettings(ctx, Level, owner, Settings{name: all[name]})
		if HasCode(err, codeInvalidConfig) {
			names = append(names, Printable(name))
		} else if err != nil {
			return err
		}
	}
	if len(names) == 0 {
		return nil
	}
	return refused(codeInvalidConfig, "%s refuses %s", im.to, strings.Join(names, " and "))
}

// planHighestIDs keeps the target from assigning an id that the source has deleted for good: old records may have it.
func (im *Import) planHighestIDs(ctx context.Context) error {
	sources, targets := im.source.highestByContext(), im.target.highestByContext()
	for _, prefix := range slices.Sorted(maps.Keys(sources)) {
		placeholder := Schema{Subject: prefix + placeholderSubject, Version: 1}
		remove := func(ctx context.Context) error {
			return im.writer.Delete(ctx, SubjectVersion{placeholder.Subject, 0}, true)
		}
		if im.target.versions[placeholder.Place()] != nil { // an earlier import has stopped between the two requests
			im.add(nil, "delete "+placeholder.Subject, remove)
		}
		wanted, err := im.source.client.highestID(ctx, sources[prefix])
		reached := int32(0)
		if there := targets[prefix]; there != nil && err == nil {
			reached, err = im.to.highestID(ctx, there)
			reached = max(reached, there.ID)
		}
		if err != nil {
			return err
		}
		if wanted <= max(reached, sources[prefix].ID) {
			continue
		}
		placeholder.ID, placeholder.Text = wanted, fmt.Sprintf(`{"type":"fixed","name":"Deleted%d","size":1}`, wanted)
		im.add(nil, fmt.Sprintf("reserve the id %d", wanted), func(ctx context.Context) error {
			if _, err := im.writer.Register(ctx, placeholder, false); err != nil {
				return err
			}
			return remove(ctx)
		})
	}
	return nil
}

// highestByContext returns the schema with the highest id of each context.
func (all *Contents) highestByContext() map[string]*Schema {
	highest := map[string]*Schema{}
	for _, p := range all.subjectVersions() {
		if s := highest[ContextOf(p.Subject)]; s == nil || all.versions[p].ID > s.ID {
			highest[ContextOf(p.Subject)] = all.versions[p].Schema
		}
	}
	return highest
}

// Run changes the target. The mode IMPORT ends only after a complete copy: until then, a producer's new schema could
// get an id of the source.
func (im *Import) Run(ctx context.Context) error {
	if len(im.steps) > 0 {
		if err := im.changeModes(ctx, ModeReadWrite, ModeImport); err != nil {
			return err
		}
		if err := im.runSteps(ctx); err != nil || len(im.Problems) > 0 {
			return err
		}
	}
	return im.changeModes(ctx, ModeImport, ModeReadWrite)
}

// DryRun is Run with requests that change nothing. asked is false if the target has no dry runs, so that it may still
// refuse a step.
func (im *Import) DryRun(ctx context.Context) (asked bool, err error) {
	modes := maps.Clone(im.modes)
	im.writer = newRehearsal(im.dry, im.target)
	defer func() { im.writer, im.modes = im.to, modes }()
	return im.dry != nil, im.Run(ctx)
}

// changeModes changes the mode of all contexts that have the mode from.
func (im *Import) changeModes(ctx context.Context, from, to string) error {
	for _, prefix := range im.withMode(from) {
		if err := im.writer.putSettings(ctx, Mode, prefix, Settings{Mode.field: to}); err != nil {
			return err
		}
		im.modes[prefix] = to
	}
	return nil
}

func (im *Import) withMode(mode string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(im.modes)), func(prefix string) bool {
		return im.modes[prefix] != mode
	})
}

// Unfinished returns the contexts of the target that have the mode IMPORT. The default context is "".
func (im *Import) Unfinished() []string { return im.withMode(ModeImport) }

// runSteps goes on after a refusal, so that one run names all schemas that need attention.
func (im *Import) runSteps(ctx context.Context) error {
	for _, s := range im.steps {
		err := s.do(ctx)
		if err == nil {
			continue
		}
		if status := StatusOf(err); status == 0 || status == http.StatusUnauthorized || unavailable(err) {
			return fmt.Errorf("cannot %s: %w", s.name, err)
		}
		im.Problems = append(im.Problems, fmt.Sprintf("cannot %s: %v", s.name, err))
		if s.count != nil {
			*s.count--
		}
	}
	if _, dry := im.writer.(*rehearsal); dry || len(im.Problems) > 0 {
		return nil
	}
	// A registry may answer with success, and store another version than the one that it was sent.
	copied, err := im.to.Contents(ctx)
	if err == nil {
		im.Problems = missing(ctx, im.source, copied)
	}
	return err
}
