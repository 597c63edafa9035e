package health

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/api"
)

// A refused certificate is named. No advice is to start nodes that run, or to give up a disk.
func TestRefusedCertificates(t *testing.T) {
	cl, answers := healthy()
	for i := 1; i <= 2; i++ {
		answers[i] = Answer{Err: errors.New("no answer")}
		cl.Nodes[i].Alive = false
	}
	cl.Topics[0].Partitions[0].Leader = 0
	rs := &answers[0].State.Replicas
	rs.WithoutQuorum = []api.MissingQuorum{
		{RaftGroup: "t-0", Voters: 3, Present: 1, Missing: []api.MissingVoter{{Node: 3}, {Node: 2}}},
	}
	rs.RefusedCertificates = []api.RefusedCertificate{
		{Node: 2, By: 1, Reason: "signed by nobody"}, {Node: 3, By: 1, Reason: "signed by nobody"},
	}
	v := Look(cl, answers)
	if want := []string{"no_majority", "certificate_refused", "node_down", "node_down"}; !slices.Equal(kinds(v.Health), want) {
		t.Fatalf("%v, want %v", kinds(v.Health), want)
	}
	for _, p := range v.Problems {
		if strings.Contains(p.Advice, "start") || strings.Contains(p.Advice, "empty data directory") {
			t.Errorf("%s: %s", p.Text, p.Advice)
		}
	}
	golden(t, "problems", v.Problems)
}

// The end of a certificate is named 30 days before. The cluster is healthy until the end is near.
func TestEndsOfCertificates(t *testing.T) {
	for _, tc := range []struct {
		file  api.CertificateFile
		level string
	}{
		{api.CertificateFile{DaysLeft: 30}, ""},
		{api.CertificateFile{DaysLeft: 29}, api.LevelNote},
		{api.CertificateFile{DaysLeft: 4, Ending: true}, api.LevelWarning},
		{api.CertificateFile{DaysLeft: -1, Problem: "the certificate expired"}, api.LevelError},
		{api.CertificateFile{DaysLeft: 400, Problem: "no such file"}, api.LevelWarning},
	} {
		cl, answers := healthy()
		tc.file.Setting, tc.file.Expires = "tls.cert", time.Date(2026, 12, 26, 1, 2, 3, 4, time.UTC)
		for _, i := range []int{0, 2} {
			answers[i].State.Replicas.CertificateFiles = []api.CertificateFile{tc.file}
		}
		h := Look(cl, answers).Health
		golden(t, fmt.Sprint(tc.file.DaysLeft, " days"), h.Problems)
		switch {
		case tc.level == "" && len(h.Problems) == 0:
		case len(h.Problems) == 0 || h.Problems[0].Level != tc.level:
			t.Errorf("%+v: %+v", tc.file, h.Problems)
		case h.Healthy != (tc.level == api.LevelNote):
			t.Errorf("%+v: healthy %t", tc.file, h.Healthy)
		}
	}
}
