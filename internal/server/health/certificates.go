package health

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
)

// renewalDays is how long before its end a certificate is named. Then the cluster is still healthy: a rolling restart
// must go on. It is not healthy if the node reports that the end is near.
const renewalDays = 30

// withCertificates adds the problems with certificates. They also explain why nodes are away, so it corrects the advice
// to start them.
func withCertificates(problems []api.Problem, nodes []api.Node, answers []Answer) []api.Problem {
	var refused []api.RefusedCertificate
	ends := map[end][]int32{}
	for i, rs := range reports(answers) {
		id := nodes[i].ID
		refused = append(refused, rs.RefusedCertificates...)
		for _, f := range rs.CertificateFiles {
			switch {
			case f.Problem != "" && f.DaysLeft >= 0:
				problems = append(problems, finding.CertificateFile.On(id).
					Textf("node %d cannot use the new file of %s: %s", id, f.Setting, f.Problem))
			case f.DaysLeft < renewalDays:
				e := endOf(&f)
				ends[e] = append(ends[e], id)
			}
		}
	}
	for _, e := range slices.SortedFunc(maps.Keys(ends), compareEnds) {
		problems = append(problems, e.problem(ends[e]))
	}
	if text, advice := api.RefusedText(refused); text != "" {
		correctAdvice(problems, refused)
		problems = append(problems, finding.CertificateRefused.On(owners(refused)...).Advise(advice).Text(text))
	}
	return problems
}

// end is the end of certificates with the same setting and day.
type end struct {
	setting, day string
	ca           string // the subject, if it is the certificate of a CA
	left         int    // days; negative if they have expired
	near         bool
}

func endOf(f *api.CertificateFile) end {
	return end{
		setting: f.Setting, day: f.Expires.Format(time.DateOnly), ca: f.CA, left: max(f.DaysLeft, -1), near: f.Ending,
	}
}

func compareEnds(a, b end) int {
	return cmp.Or(cmp.Compare(a.day, b.day), cmp.Compare(a.setting, b.setting), cmp.Compare(a.ca, b.ca))
}

func (e end) problem(nodes []int32) api.Problem {
	const rotate = "docs/operate/security.md#rotate-certificates has the steps to replace it without a restart"
	when, expired := fmt.Sprintf("ends in %s, on %s", e.time(), e.day), e.left < 0
	if expired {
		when = fmt.Sprintf("has expired on %s: new connections fail", e.day)
	}
	if e.ca != "" {
		when += "; it is that of the CA " + e.ca
	}
	return finding.CertificateExpires.On(nodes...).RaiseIf(e.near || expired).RaiseIf(expired).
		AdviseIf(e.setting != "tls.cert" || e.ca != "", rotate).
		Textf("the certificate in %s of %s %s", e.setting, nodesText(nodes), when)
}

func (e end) time() string {
	if e.left == 0 {
		return "less than a day"
	}
	return count(e.left, "day")
}

func owners(refused []api.RefusedCertificate) []int32 {
	var all []int32
	for _, r := range refused {
		all = append(all, r.Node)
	}
	return distinct(all)
}

// correctAdvice replaces the advice to start nodes that run.
func correctAdvice(problems []api.Problem, refused []api.RefusedCertificate) {
	isAway := finding.Any(finding.NodeDown, finding.BrokenLink, finding.NodeIsolated)
	for i, p := range problems {
		wrong := isAway(p) || slices.Contains(p.Steps, api.AwaySteps[0])
		runs := slices.ContainsFunc(refused, func(r api.RefusedCertificate) bool {
			return slices.Contains(p.Nodes, r.Node) || slices.Contains(p.Nodes, r.By)
		})
		if wrong && runs {
			problems[i].Advise("the node runs, but a TLS certificate is refused: follow the advice for that problem")
		}
	}
}
