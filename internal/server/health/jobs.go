package health

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"chronik/internal/base/api"
)

// jobProblems reports each background job that keeps failing, with the cause on the node where it has failed longest.
// It leaves out a job with a kind of its own if that kind is among the known problems.
func jobProblems(known []api.Problem, answers []Answer) (all []api.Problem) {
	nodes := map[string][]int32{}
	longest := map[string]api.FailingJob{}
	for _, a := range answers {
		if a.State == nil {
			continue
		}
		for _, job := range a.State.Replicas.FailingJobs {
			nodes[job.Name] = append(nodes[job.Name], a.State.Replicas.Node)
			if job.Seconds > longest[job.Name].Seconds {
				longest[job.Name] = job
			}
		}
	}
	firstWith := map[string]string{} // the name of a job by its cause
	for _, name := range slices.Sorted(maps.Keys(longest)) {
		job := longest[name]
		if slices.ContainsFunc(known, func(p api.Problem) bool { return p.Kind == job.Kind }) {
			continue
		}
		p := api.Problem{Kind: job.Kind, Level: api.LevelWarning, Nodes: nodes[name]}
		if job.Minor {
			p.Level = api.LevelNote
		}
		p.Text = fmt.Sprintf("%s: the background job %s has been failing on %s for %s",
			job.Text, name, nodesText(p.Nodes), Roughly(float64(job.Seconds)))
		if other, named := firstWith[job.Cause]; named {
			p.Text += ", for the same reason as " + other
		} else {
			firstWith[job.Cause] = name
			p.Text += ": " + job.Cause
			p.Advice = cmp.Or(job.Advice, "the node keeps trying; its log has the whole error")
		}
		all = append(all, p)
	}
	return all
}
