package apply

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strings"

	"chronik/internal/base/task"
	"chronik/internal/cli/ui"
	"chronik/internal/schema/schemaclient"
)

// subjectPlan has the changes of one subject. Those of the same rank are made at the same time.
type subjectPlan struct {
	*subject
	*finder
	dry         *schemaclient.Client // nil if the registry has no dry runs
	steps       []step
	inputErrors inputErrors
	notes       []string
}

func (p *plan) planSchemas(ctx context.Context) error {
	subjects := p.file.subjects
	if len(subjects) == 0 {
		return nil
	}
	client, err := p.openRegistry()
	if err != nil {
		return err
	}
	dry, err := client.DryRuns(ctx)
	find := newFinder(p.file, client)
	for err == nil && len(subjects) > 0 {
		var plans []*subjectPlan
		for rank := subjects[0].rank; len(subjects) > 0 && subjects[0].rank == rank; subjects = subjects[1:] {
			plans = append(plans, &subjectPlan{subject: subjects[0], finder: find, dry: dry})
		}
		err = task.Each(len(plans), parallel, func(i int) error {
			s := plans[i]
			err := s.plan(ctx)
			if isRefusal(err) {
				s.inputErrors.add(s.line, "%s: %v", s.newChange().title(), err)
				return nil
			}
			return err
		})
		for _, s := range plans {
			p.steps, p.inputErrors.list = append(p.steps, s.steps...), append(p.inputErrors.list, s.inputErrors.list...)
			for _, text := range s.notes {
				p.note("%s", text)
			}
		}
	}
	return err
}

func (s *subjectPlan) newChange() *change {
	return &change{
		Action: actionChange, Kind: ui.Either(s.name == "", "registry", "subject"), Name: s.name,
		line: s.line,
	}
}

func (s *subjectPlan) plan(ctx context.Context) error {
	own, err := s.registry.Own(ctx, schemaclient.Level, s.name)
	if err != nil {
		return err
	}
	var numbers []int32
	if len(s.versions) > 0 {
		if numbers, err = s.registry.Versions(ctx, s.name, false); err != nil {
			return err
		}
	}
	missing, err := s.missingVersions(ctx, numbers)
	if err != nil {
		return err
	}
	wanted, history := cmp.Or(s.level, own), ""
	if len(missing) > 0 {
		if err := s.checkWritable(ctx); err != nil || len(s.inputErrors.list) > 0 {
			return err
		}
		if history, err = s.checkVersions(ctx, own, numbers, missing); err != nil {
			return err
		}
	}
	level := ui.Either(history == "", wanted, "NONE")
	s.setLevel(own, level, history)
	for i, v := range missing {
		c := &change{Action: actionCreate, Kind: "schema", Name: s.name, line: v.line}
		c.set("format", strings.ToLower(string(v.Type)))
		if len(numbers) > 0 && len(s.inputErrors.list) == 0 {
			if err := s.describe(ctx, c, v, numbers, missing[:i]); err != nil {
				return err
			}
		}
		for _, text := range schemaclient.Warnings(ctx, s.finder, &v.Schema) {
			s.notes = append(s.notes, fmt.Sprintf("subject %s: %s", s.name, text))
		}
		s.register(c, v)
	}
	s.setLevel(level, wanted, "")
	return nil
}

// missingVersions returns the versions of the file after the last one that the registry has. An earlier one would
// become the latest version.
func (s *subjectPlan) missingVersions(ctx context.Context, numbers []int32) (missing []*version, err error) {
	newest := int32(0)
	for _, v := range s.versions {
		v.number, missing = 0, append(missing, v)
		pinned, ok, err := s.pinned(ctx, v)
		if err == nil && ok && len(numbers) > 0 {
			v.number, err = s.registry.Find(ctx, pinned)
		}
		if err != nil {
			return nil, err
		}
		if v.number > 0 {
			newest, missing = v.number, nil
		}
	}
	if len(missing) == 0 && newest > 0 && newest < numbers[len(numbers)-1] {
		s.notes = append(s.notes, fmt.Sprintf("subject %s has the file's schema as version %d, and version %d stays "+
			"the latest one", s.name, newest, numbers[len(numbers)-1]))
	}
	for _, v := range s.versions[:len(s.versions)-len(missing)] {
		v.number = cmp.Or(v.number, leftOut)
	}
	return missing, nil
}

// leftOut is the number of a version that the registry lacks, and will not get.
const leftOut = -1

// pinned returns a schema whose references have the registry's numbers. ok is false while one of them is missing there.
func (s *subjectPlan) pinned(ctx context.Context, v *version) (pinned schemaclient.Schema, ok bool, err error) {
	pinned, ok = v.Schema, true
	pinned.References = slices.Clone(v.References)
	for i, ref := range pinned.References {
		target := ref.Target(s.name)
		if to := s.inFile(target); to != nil {
			pinned.References[i].Version, ok = to.number, ok && to.number > 0
			continue
		}
		found, err := s.registry.ByVersion(ctx, target)
		if err != nil {
			return pinned, false, fmt.Errorf("the reference %s: %w", ref.Name, err)
		}
		pinned.References[i].Version = found.Version
	}
	return pinned, ok, nil
}

// levels returns the compatibility level of the subject now, and the one that it will have.
func (s *subjectPlan) levels(ctx context.Context, own string) (now, then string, err error) {
	now, err = s.registry.InForce(ctx, schemaclient.Level, s.name)
	inherited := now
	if all := s.subjects[schemaclient.ContextOf(s.name)]; all != nil {
		inherited = all.level
	}
	return now, cmp.Or(s.level, own, inherited, now), err
}

// checkVersions adds an error for each missing version that the registry would refuse. The listed versions of a new
// subject are its history, which may have had another level. So it only returns the first conflict among them.
func (s *subjectPlan) checkVersions(ctx context.Context, own string, numbers []int32, missing []*version) (
	history string, err error,
) {
	now, level, err := s.levels(ctx, own)
	if err != nil {
		return "", err
	}
	for i, v := range missing {
		pinned, ok, err := s.pinned(ctx, v)
		var reasons []string
		switch {
		case err != nil:
		case ok && i == 0 && now == level: // only the registry knows all of its rules
			reasons, err = s.registry.Check(ctx, pinned, false)
		default:
			reasons, err = s.conflicts(ctx, v, level, numbers, missing[:i])
		}
		switch {
		case err != nil:
			return "", err
		case len(reasons) == 0:
		case len(numbers) == 0 && i > 0:
			history = cmp.Or(history,
				fmt.Sprintf("the versions do not fit compatibility level %s: %s", level, reasons[0]))
		default:
			s.inputErrors.add(v.line, "subject %s does not accept the schema at compatibility level %s: %s", s.name, level,
				schemaclient.Printable(strings.Join(reasons, "; ")))
		}
	}
	return history, nil
}

// checkWritable adds an error if the mode or the user's permissions do not allow a new version.
func (s *subjectPlan) checkWritable(ctx context.Context) error {
	mode, err := s.registry.InForce(ctx, schemaclient.Mode, s.name)
	if err == nil && mode != "READWRITE" {
		s.inputErrors.add(s.line, "subject %s is in the mode %s; 'chronik schema mode' changes it", s.name, mode)
	}
	if err != nil || s.dry == nil {
		return err
	}
	// Only the dry run of a schema with an id needs the permission to write.
	_, err = s.dry.Register(ctx, schemaclient.Schema{Subject: s.name, ID: math.MaxInt32, Text: `"int"`}, false)
	if isRefusal(err) && schemaclient.StatusOf(err) != http.StatusForbidden {
		return nil
	}
	return err
}

// conflicts compares a version with the earlier ones, as the registry will after the steps before it.
func (s *subjectPlan) conflicts(ctx context.Context, v *version, level string, numbers []int32, before []*version) (
	reasons []string, err error,
) {
	for _, ref := range v.References {
		if to := s.inFile(ref.Target(s.name)); to != nil && to.number == leftOut {
			s.inputErrors.add(v.line, "the reference %s names a version that its subject lacks, although it has a later "+
				"one", ref.Name)
		}
	}
	parsed, err := schemaclient.Load(ctx, s.finder, &v.Schema)
	if err != nil {
		s.inputErrors.add(v.line, "subject %s: %v", s.name, err)
		return nil, nil
	}
	earlier := slices.Clone(numbers)
	for _, other := range before {
		earlier = append(earlier, firstInFile-int32(slices.Index(s.versions, other)))
	}
	direction, transitive := strings.CutSuffix(level, "_TRANSITIVE")
	if direction == "NONE" {
		return nil, nil
	}
	if !transitive {
		earlier = earlier[max(0, len(earlier)-1):]
	}
	for _, number := range earlier {
		other, err := s.ByVersion(ctx, schemaclient.SubjectVersion{Subject: s.name, Version: number})
		if err != nil {
			return nil, err
		}
		old, err := schemaclient.Load(ctx, s.finder, other)
		if err != nil || other.Format() != v.Format() {
			return []string{"an earlier version has another format, or is not valid"}, nil
		}
		if direction != "FORWARD" {
			reasons = append(reasons, parsed.Reads(old, false)...)
		}
		if direction != "BACKWARD" {
			reasons = append(reasons, old.Reads(parsed, false)...)
		}
	}
	return reasons, nil
}

// setLevel adds the step that changes the subject's own level. "" is none.
func (s *subjectPlan) setLevel(from, to, warning string) {
	if from == to {
		return
	}
	c := s.newChange()
	level := func(text string) map[string]string {
		if text == "" {
			return nil
		}
		return map[string]string{"compatibility": text}
	}
	c.compare(level(from), level(to))
	if warning != "" {
		c.Warnings = []string{warning}
	}
	s.steps = append(s.steps, single(c, func(ctx context.Context, dryRun bool) error {
		switch {
		case dryRun && s.dry == nil:
			return nil
		case dryRun:
			return s.dry.Set(ctx, schemaclient.Level, s.name, cmp.Or(to, from))
		case to == "":
			return s.registry.Unset(ctx, schemaclient.Level, s.name)
		}
		return s.registry.Set(ctx, schemaclient.Level, s.name, to)
	}))
}

func (s *subjectPlan) register(c *change, v *version) {
	s.steps = append(s.steps, single(c, func(ctx context.Context, dryRun bool) error {
		if dryRun {
			return nil
		}
		pinned, _, err := s.pinned(ctx, v)
		if err != nil {
			return err
		}
		id, err := s.registry.Register(ctx, pinned, false)
		if err != nil {
			return err
		}
		v.number, err = s.registry.VersionOf(ctx, pinned, id, false)
		return err
	}))
}
