package observe

import "chronik/internal/base/api"

// Checks has what the components of a node contribute to its report. They register before the first look, and their
// functions may then be called from any goroutine. The zero value has nothing.
type Checks struct {
	problems   []func() []api.GroupProblem
	facts      []func(*api.Replicas)
	warnings   []func() string
	needs      []func() error
	objections []func() error
}

// AddCheck adds health checks. Their problems appear in 'chronik health' as they are, and the same problem of several
// nodes appears once. A problem that concerns no group has an empty Group.
func (c *Checks) AddCheck(find ...func() []api.GroupProblem) {
	c.problems = append(c.problems, find...)
}

// AddFacts adds a function that fills in fields of the node's report. Package health judges them together with those
// of the other nodes.
func (c *Checks) AddFacts(fill func(*api.Replicas)) { c.facts = append(c.facts, fill) }

// AddWarning adds a function that describes a problem with which the node stays ready, or returns "".
func (c *Checks) AddWarning(find func() string) { c.warnings = append(c.warnings, find) }

// AddReadiness adds a function that returns an error while the node is not ready.
func (c *Checks) AddReadiness(check func() error) { c.needs = append(c.needs, check) }

// AddObjection adds a function that returns an error while the node must not count as caught up, even if it has been.
func (c *Checks) AddObjection(check func() error) { c.objections = append(c.objections, check) }

func firstError(checks []func() error) error {
	for _, check := range checks {
		if err := check(); err != nil {
			return err
		}
	}
	return nil
}

func (c *Checks) addToReport(report *api.Replicas) {
	for _, find := range c.problems {
		report.GroupProblems = append(report.GroupProblems, find()...)
	}
	for _, fill := range c.facts {
		fill(report)
	}
}

func (c *Checks) appendWarnings(warnings []string) []string {
	for _, find := range c.warnings {
		if text := find(); text != "" {
			warnings = append(warnings, text)
		}
	}
	return warnings
}
