package health

import (
	"cmp"
	"maps"
	"slices"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
)

// jobProblems reports each background job that keeps failing, with the cause on the node where it has failed longest.
// It leaves out a job with a kind of its own if that kind is among the known problems.
func jobProblems(known []api.Problem, answers []Answer) (all []api.Problem) {
	nodes := map[string][]int32{}
	longest := map[string]api.FailingJob{}
	for _, report := range reports(answers) {
		for _, job := range report.FailingJobs {
			nodes[job.Name] = append(nodes[job.Name], report.Node)
			if job.Seconds > longest[job.Name].Seconds {
				longest[job.Name] = job
			}
		}
	}
	firstWith := map[string]string{} // the name of a job by its cause
	for _, name := range slices.Sorted(maps.Keys(longest)) {
		job := longest[name]
		kind := finding.Reported(job.Kind)
		if slices.ContainsFunc(known, kind.Is) {
			continue
		}
		p := kind.On(nodes[name]...).RaiseIf(!job.Minor).Advise().Textf(
			"%s: the background job %s has been failing on %s for %s",
			job.Text, name, nodesText(nodes[name]), Roughly(float64(job.Seconds)))
		if other, named := firstWith[job.Cause]; named {
			p.Text += ", for the same reason as " + other
		} else {
			firstWith[job.Cause] = name
			p.Text += ": " + job.Cause
			p.Advise(cmp.Or(job.Advice, finding.JobFails.Advice[0]))
		}
		all = append(all, p)
	}
	return all
}
