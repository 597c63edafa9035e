package health

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
)

// shownApplications is the number of applications in a text.
const shownApplications = 3

// resources has the words for each value of api.Saturation.Resource, and what gives the cluster more of it.
var resources = []struct{ name, text, remedy string }{
	{api.ResourceCPU, "the CPU", "give the nodes more CPU"},
	{api.ResourceDisk, "the disk", "use faster disks"},
	{api.ResourceReplication, "replication to the followers", "check the network and the followers' disks"},
}

// saturationNote reports all saturated nodes together. It is a note, because such a cluster serves all its clients.
func saturationNote(answers []Answer) []api.Problem {
	var nodes []int32
	var all []api.Saturation
	for _, r := range reports(answers) {
		if r.Saturation != nil {
			nodes, all = append(nodes, r.Node), append(all, *r.Saturation)
		}
	}

	advice := "if clients are too slow, limit the largest users with 'chronik quota set', "
	for _, r := range resources {
		if len(nodesWith(all, r.name)) > 0 {
			advice += r.remedy + ", "
		}
	}
	advice += "or add a node; a quota slows all applications with its client id, so first give the heavy one " +
		"its own client.id; see " + finding.Saturated.Runbook
	return ifAny(finding.Saturated.On(nodes...).Advise(advice).Text(SaturationText(all...)))
}

// SaturationText describes one or more saturated nodes in one line. It quotes the texts of clients.
func SaturationText(all ...api.Saturation) string {
	var nodes []int32
	var seconds int64
	var shares []api.ApplicationShare
	var background []string
	for _, s := range all {
		nodes = append(nodes, s.Node)
		seconds = max(seconds, s.Seconds)
		shares = append(shares, s.Applications...)
		background = append(background, s.Background...)
	}
	verb := "is"
	if len(nodes) > 1 {
		verb = "are"
	}
	parts := []string{
		fmt.Sprintf("%s %s saturated: requests have been queued for %s", nodesText(nodes), verb,
			Roughly(float64(seconds))),
		bottleneckText(all),
	}

	if largest := LargestShares(shares, len(all), shownApplications); len(largest) > 0 {
		parts = append(parts, "the largest users are "+applicationsText(largest))
	}
	if len(background) > 0 {
		slices.Sort(background)
		parts = append(parts, "background work takes part: "+names(slices.Compact(background)))
	}
	if slices.ContainsFunc(all, func(s api.Saturation) bool { return s.Limited }) {
		parts = append(parts, "heavy clients are held back, so that other producers stay fast")
	}
	return strings.Join(parts, "; ")
}

func nodesWith(all []api.Saturation, resource string) (nodes []int32) {
	for _, s := range all {
		if s.Resource == resource {
			nodes = append(nodes, s.Node)
		}
	}
	return nodes
}

// bottleneckText names the resources. That of a later release counts as not known.
func bottleneckText(all []api.Saturation) string {
	var parts []string
	unknown := len(all)
	for _, r := range resources {
		nodes := nodesWith(all, r.name)
		unknown -= len(nodes)
		switch {
		case len(nodes) == len(all):
			return "the busy resource is " + r.text
		case len(nodes) > 0:
			parts = append(parts, r.text+" on "+nodesText(nodes))
		}
	}

	if len(parts) == 0 {
		return "the busy resource is not known"
	}
	if unknown > 0 {
		parts = append(parts, "not known elsewhere")
	}
	return "the busy resource is " + strings.Join(parts, ", and ")
}

func applicationsText(all []api.ApplicationShare) string {
	var parts []string
	for _, a := range all {
		text := fmt.Sprintf("client %q", a.ClientID)
		if a.User != api.AnonymousUser {
			text += fmt.Sprintf(" of user %q", a.User)
		}
		parts = append(parts, fmt.Sprintf("%s (%.0f%%)", text, 100*a.Share))
	}
	return strings.Join(parts, ", ")
}

// LargestShares takes the shares of several nodes or moments, and returns the largest means, in whole percent.
func LargestShares(shares []api.ApplicationShare, samples, limit int) (largest []api.ApplicationShare) {
	sums := map[api.ApplicationShare]float64{}
	for _, a := range shares {
		sums[api.ApplicationShare{User: a.User, ClientID: a.ClientID}] += a.Share
	}
	for a, sum := range sums {
		a.Share = math.Round(100*sum/float64(samples)) / 100
		if a.Share > 0 {
			largest = append(largest, a)
		}
	}

	slices.SortFunc(largest, func(a, b api.ApplicationShare) int {
		return cmp.Or(cmp.Compare(b.Share, a.Share), cmp.Compare(a.ClientID, b.ClientID), cmp.Compare(a.User, b.User))
	})
	return largest[:min(len(largest), limit)]
}
