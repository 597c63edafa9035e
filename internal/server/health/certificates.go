package health

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"chronik/internal/base/api"
)

// Kinds of problems with certificates.
const (
	// nodes that are not connected, because one refuses the certificate of the other
	CertificateRefused = "certificate_refused"
	CertificateFile    = "certificate_file"    // new files that a node cannot use
	CertificateExpires = "certificate_expires" // certificates that end soon or have ended
)

// renewalDays is how long before its end a certificate is named. Then the cluster is still healthy: a rolling restart
// must go on. It is not healthy if the node reports that the end is near.
const renewalDays = 30

// withCertificates adds the problems with certificates. They also explain why nodes are away, so it corrects the advice
// to start them.
func withCertificates(problems []api.Problem, nodes []api.Node, answers []Answer) []api.Problem {
	var refused []api.RefusedCertificate
	ends := map[end][]int32{}
	for i, a := range answers {
		if a.State == nil {
			continue
		}
		rs, id := &a.State.Replicas, nodes[i].ID
		refused = append(refused, rs.RefusedCertificates...)
		for _, f := range rs.CertificateFiles {
			switch {
			case f.Problem != "" && f.DaysLeft >= 0:
				problems = append(problems, api.Problem{
					Kind: CertificateFile, Level: api.LevelWarning, Nodes: []int32{id},
					Text:   fmt.Sprintf("node %d cannot use the new file of %s: %s", id, f.Setting, f.Problem),
					Advice: "correct the file before you restart the node: it may not start with it",
				})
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
		problems = append(problems, api.Problem{
			Kind: CertificateRefused, Level: api.LevelError, Nodes: owners(refused), Text: text, Advice: advice,
		})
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
	p := api.Problem{
		Kind:  CertificateExpires,
		Level: api.LevelNote,
		Nodes: nodes,
		Text: fmt.Sprintf("the certificate in %s of %s ends in %s, on %s", e.setting, nodesText(nodes), e.time(),
			e.day),
		Advice: "replace the files: 'chronik cert node' creates the next ones, and the node uses them without a " +
			"restart",
	}
	if e.setting != "tls.cert" || e.ca != "" {
		p.Advice = "docs/operate/security.md#rotate-certificates has the steps to replace it without a restart"
	}
	switch {
	case e.left < 0:
		p.Level = api.LevelError
		p.Text = fmt.Sprintf("the certificate in %s of %s has expired on %s: new connections fail", e.setting,
			nodesText(nodes), e.day)
	case e.near:
		p.Level = api.LevelWarning
	}
	if e.ca != "" {
		p.Text += "; it is that of the CA " + e.ca
	}
	return p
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
	slices.Sort(all)
	return slices.Compact(all)
}

// correctAdvice replaces the advice to start nodes that run.
func correctAdvice(problems []api.Problem, refused []api.RefusedCertificate) {
	for i := range problems {
		p := &problems[i]
		wrong := p.Kind == NodeDown || p.Kind == BrokenLink || p.Kind == NodeIsolated ||
			slices.Contains(p.Steps, api.AwaySteps[0])
		runs := slices.ContainsFunc(refused, func(r api.RefusedCertificate) bool {
			return slices.Contains(p.Nodes, r.Node) || slices.Contains(p.Nodes, r.By)
		})
		if wrong && runs {
			p.Advise("it runs, but a TLS certificate is refused: see there")
		}
	}
}
