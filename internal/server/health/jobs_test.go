package health

import (
	"slices"
	"testing"

	"chronik/internal/base/api"
)

func TestJobsNameEachCauseOnce(t *testing.T) {
	_, answers := healthy()
	answers[0].State.Replicas.FailingJobs = []api.FailingJob{
		{Name: "a", Kind: api.JobFails, Text: "no A", Cause: "late", Seconds: 30},
		{Name: "b", Kind: api.JobFails, Text: "no B", Cause: "denied", Seconds: 40, Minor: true},
		{Name: "c", Kind: api.BackupUncleaned, Seconds: 50},
	}
	answers[1].State = nil
	answers[2].State.Replicas.FailingJobs = []api.FailingJob{
		{Name: "a", Kind: api.JobFails, Text: "no A", Cause: "denied", Advice: "allow it", Seconds: 120},
	}
	got := jobProblems([]api.Problem{{Kind: api.BackupUncleaned}}, answers)
	if len(got) != 2 || !slices.Equal(got[0].Nodes, []int32{1, 3}) || !slices.Equal(got[1].Nodes, []int32{1}) {
		t.Errorf("%+v", got)
	}
	golden(t, "problems", got)
}
