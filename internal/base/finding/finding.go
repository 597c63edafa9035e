// Package finding has the table of all kinds of health findings, and makes each api.Problem from its row:
//
//	finding.Clock.On(node).Textf("the clock of node %d is wrong", node)
//
// A detector supplies the facts, and may replace the row's advice with one for its case. Only table.go can make a
// Kind, and a finding can have only the levels of its row. The table generates docs/reference/findings.md.
package finding

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"

	"chronik/internal/base/api"
	"chronik/internal/base/invariant"
)

// Row describes a kind of finding.
type Row struct {
	Name, Means string
	// Levels has the mildest first.
	Levels []string
	// Advice has the usual steps. It may have one Placeholder.
	Advice []string
	// Runbook is a page of the manual. One that the advice of a finding names takes precedence.
	Runbook string

	// Symptom is what clients notice of an error.
	Symptom string
	// Noticed is the mildest level that clients may notice.
	Noticed string
	// State has the words for a node with this fault: "node 3 is down".
	State string

	// Effects are the kinds that this one explains on the same nodes, or on all with AnyNode. Of two causes, the one
	// with the lower Precedence gets the effect.
	Effects    []Kind
	Precedence int
	AnyNode    bool

	// OfBackup: 'chronik backup status' shows it. IsProgress: 'chronik health --wait' repeats it.
	OfBackup, IsProgress bool
}

// Kind is a row of the table. The methods of its Draft begin a finding.
type Kind struct{ *entry }

type entry struct {
	Row
	Draft
}

var table = map[string]Kind{}

// All returns the rows in the order of their names.
func All() []Kind {
	return slices.SortedFunc(maps.Values(table), func(a, b Kind) int { return cmp.Compare(a.Name, b.Name) })
}

// Faults returns the kinds that explain others, in the order of their precedence.
func Faults() []Kind {
	faults := slices.DeleteFunc(All(), func(k Kind) bool { return len(k.Effects) == 0 })
	slices.SortFunc(faults, func(a, b Kind) int { return cmp.Compare(a.Precedence, b.Precedence) })
	return faults
}

// Reported returns the kind that a node has named. One of a later release is a note or a warning without advice.
func Reported(name string) Kind {
	if k, known := table[name]; known {
		return k
	}
	return newKind(name, "", note, warning)
}

// Of returns the row of a problem.
func Of(p api.Problem) Row { return Reported(p.Kind).Row }

// Is reports whether the problem has this kind.
func (k Kind) Is(p api.Problem) bool { return p.Kind == k.Name }

// Any returns a function that reports whether a problem has one of the kinds.
func Any(kinds ...Kind) func(api.Problem) bool {
	return func(p api.Problem) bool { return slices.Contains(kinds, table[p.Kind]) }
}

// Draft is a finding that lacks its text. Each method returns a changed copy.
type Draft struct {
	problem api.Problem
	// worse has the levels above that of the problem.
	worse []string
}

// On names the nodes that have the problem.
func (d Draft) On(nodes ...int32) Draft {
	d.problem.Nodes = nodes
	return d
}

// In names the Raft groups that have the problem.
func (d Draft) In(groups ...string) Draft {
	d.problem.RaftGroups = groups
	return d
}

// About names the topic that the problem concerns.
func (d Draft) About(topic string) Draft {
	d.problem.Topics = []string{topic}
	return d
}

// By names the client that causes the problem.
func (d Draft) By(client *api.ProblemClient) Draft {
	d.problem.Client = client
	return d
}

// Since says when the problem began.
func (d Draft) Since(onset api.Onset) Draft {
	d.problem.Since = onset
	return d
}

// RaiseIf takes the next level of the row, if it has another.
func (d Draft) RaiseIf(isWorse bool) Draft {
	if isWorse && len(d.worse) > 0 {
		d.problem.Level, d.worse = d.worse[0], d.worse[1:]
	}
	return d
}

// Advise replaces the advice.
func (d Draft) Advise(steps ...string) Draft {
	d.problem.Advise(steps...)
	return d
}

// AdviseIf replaces the advice in a special case.
func (d Draft) AdviseIf(applies bool, steps ...string) Draft {
	if applies {
		return d.Advise(steps...)
	}
	return d
}

// Placeholder matches the part of an advice that With replaces, such as {TOPIC}.
var Placeholder = regexp.MustCompile(`\{([A-Z]+)\}`)

// With puts a value in the place of the advice's Placeholder.
func (d Draft) With(value any) Draft {
	var steps []string
	for _, step := range d.problem.AllSteps() {
		steps = append(steps, Placeholder.ReplaceAllLiteralString(step, fmt.Sprint(value)))
	}
	return d.Advise(steps...)
}

// Text completes the finding.
func (d Draft) Text(text string) api.Problem {
	d.problem.Text = text
	return d.problem
}

// Textf completes the finding with a formatted text.
func (d Draft) Textf(format string, args ...any) api.Problem {
	return d.Text(fmt.Sprintf(format, args...))
}

// column fills in a part of a row.
type column func(*Row)

func newKind(name, means string, columns ...column) Kind {
	r := Row{Name: name, Means: means, Noticed: api.LevelWarning}
	for _, fill := range columns {
		fill(&r)
	}
	return Kind{&entry{r, Draft{api.Problem{Kind: name, Level: r.Levels[0]}, r.Levels[1:]}.Advise(r.Advice...)}}
}

// row adds a kind to the table.
func row(name, means string, columns ...column) Kind {
	_, isTaken := table[name]
	invariant.Check(!isTaken, "two rows have the kind %s", name)
	table[name] = newKind(name, means, columns...)
	return table[name]
}

func level(name string) column      { return func(r *Row) { r.Levels = append(r.Levels, name) } }
func advice(steps ...string) column { return func(r *Row) { r.Advice = steps } }
func page(path string) column       { return func(r *Row) { r.Runbook = "docs/operate/" + path } }
func runbook(anchor string) column  { return page("runbooks.md#" + anchor) }
func symptom(text string) column    { return func(r *Row) { r.Symptom = text } }
func state(words string) column     { return func(r *Row) { r.State = words } }

func explains(precedence int, usual []Kind, more ...Kind) column {
	return func(r *Row) { r.Precedence, r.Effects = precedence, slices.Concat(more, usual) }
}

func noticed(r *Row)   { r.Noticed = api.LevelNote }
func unnoticed(r *Row) { r.Noticed = api.LevelError }
func onAnyNode(r *Row) { r.AnyNode = true }
func ofBackup(r *Row)  { r.OfBackup = true }
func progress(r *Row)  { r.IsProgress = true }
