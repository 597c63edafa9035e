package health

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"chronik/internal/base/api"
	"chronik/internal/client/adminapi"
)

// Triage decides whether clients are affected, and sorts the problems under their causes. It needs only the verdict,
// so a command can apply it after it has added findings of its own.
func Triage(h *api.Health) adminapi.Triage {
	t := adminapi.Triage{Clients: clientImpact(h), Causes: causesOf(h.Problems)}
	if !h.Healthy && len(t.Causes) > 0 {
		t.Incident = incidentOf(h, t.Causes[0])
	}
	return t
}

// symptoms has what clients notice, with the kinds of errors that cause it.
var symptoms = []struct {
	text  string
	kinds []string
}{
	{"partitions are unavailable", []string{NoMajority, NoLeader, CorruptMajority}},
	{"writes are refused", []string{WritesRefused}},
	{"writes with acks=all fail", []string{UnderMinISR}},
	{"a node with a full disk refuses writes", []string{DiskFull}},
	{"a node has stalled", []string{NodeDegraded}},
	{"some leaders cannot be reached", []string{BrokenLink, SharedAddress, api.KafkaAddress}},
	{"new connections fail", []string{CertificateExpires, CertificateRefused, api.NoOAuthKeys}},
	{"writes may go to another cluster", []string{OtherCluster}},
	{"acknowledged writes may be lost", []string{api.LostWrites}},
	{"consumers with read_committed are blocked", []string{HangingTransaction}},
	{
		"some records cannot be read",
		[]string{NoCompleteCopy, ConsumersWait, CorruptRecords, RemoteLost, RemoteStalled, WrongStore},
	},
}

// unnoticedWarnings are known to cost only redundancy or headroom. If they cost more, there is an error beside them.
// Any other warning, such as one of a later release, leaves the impact unknown.
var unnoticedWarnings = []string{
	NodeDown, NotJoined, NodeStarting, NodeDegraded, Maintenance, DiskNearlyFull, TooFewReplicas, Receiving, Behind, Corrupt,
	CorruptRecords, Backfilling, OneCompleteCopy, Stalled, ObjectStore, Backup, Overdue, CompactionFails,
	BackupHistory, CertificateFile, CertificateExpires, api.ClientLimit, NotGaining, api.WouldNotReturn,
}

// noticedNotes leave the cluster healthy, although some clients may wait.
var noticedNotes = []string{Saturated, ProbeComplains}

func clientImpact(h *api.Health) adminapi.ClientImpact {
	if reason := symptomsOf(h.Problems); reason != "" {
		return adminapi.ClientImpact{Affected: adminapi.AffectedYes, Text: "clients are affected", Reason: reason}
	}
	if reason := cmp.Or(doubtAboutNodes(h), doubtAboutProblems(h.Problems)); reason != "" {
		return adminapi.ClientImpact{Affected: adminapi.AffectedUnknown, Text: "clients may be affected", Reason: reason}
	}
	return adminapi.ClientImpact{
		Affected: adminapi.AffectedNo, Text: "clients are not affected", Reason: "all partitions are available",
	}
}

// symptomsOf describes the errors among the problems, "" if there are none.
func symptomsOf(problems []api.Problem) string {
	var texts []string
	for _, p := range problems {
		if p.Level != api.LevelError {
			continue
		}
		text := p.Text
		for _, s := range symptoms {
			if slices.Contains(s.kinds, p.Kind) {
				text = s.text
			}
		}
		if !slices.Contains(texts, text) {
			texts = append(texts, text)
		}
	}
	return strings.Join(texts, "; ")
}

// doubtAboutNodes returns why the absence of errors proves nothing, or "".
func doubtAboutNodes(h *api.Health) string {
	lacksReplicas := h.Redundancy == nil || !h.Redundancy.AllVote
	for _, n := range h.Nodes {
		switch {
		case n.Isolated:
			return fmt.Sprintf("clients may still use node %d, which is isolated", n.Node)
		case n.State == api.NodeUnknown:
			return fmt.Sprintf("the state of node %d is unknown", n.Node)
		case n.Leaders == 0:
		case n.State == api.NodeStarting:
			return fmt.Sprintf("node %d leads partitions, but does not serve clients", n.Node)
		case n.Degradation != nil && n.Degradation.RecoverySeconds == 0 && n.Degradation.Cause != api.Flapping:
			return fmt.Sprintf("node %d is degraded, and leads partitions", n.Node)
		case !h.Healthy && lacksReplicas && !reportsMinISR(n.Version):
			return fmt.Sprintf("the release of node %d does not report partitions below min.insync.replicas", n.Node)
		}
	}

	if !slices.ContainsFunc(h.Nodes, func(n api.NodeHealth) bool { return n.State == api.NodeUp }) {
		return "no node reports that it serves clients"
	}
	return ""
}

// doubtAboutProblems returns the text of the first problem that clients may notice, or "".
func doubtAboutProblems(problems []api.Problem) string {
	for _, p := range problems {
		isUnnoticed := p.Level == api.LevelNote || slices.Contains(unnoticedWarnings, p.Kind)
		if !isUnnoticed || slices.Contains(noticedNotes, p.Kind) {
			return p.Text
		}
	}
	return ""
}

// ofAbsence are the problems that follow if the replicas of a node do not take part.
var ofAbsence = []string{
	NoMajority, NoLeader, UnderMinISR, NoCompleteCopy, TooFewReplicas, Receiving, Behind, Returning, NotGaining,
}

// faults has the kinds of problems that explain others on the same nodes. An earlier row takes precedence.
var faults = []struct {
	kind    string
	effects []string
}{
	{CertificateRefused, append([]string{NodeDown, NodeIsolated, BrokenLink, NodeStarting}, ofAbsence...)},
	{OtherCluster, append([]string{NodeDown, NodeUnknown}, ofAbsence...)},
	{NotJoined, ofAbsence},
	{NodeDown, ofAbsence},
	{NodeIsolated, append([]string{NodeStarting}, ofAbsence...)},
	{BrokenLink, append([]string{NodeStarting}, ofAbsence...)},
	{NodeDegraded, append([]string{NodeUnknown}, ofAbsence...)},
	{DiskFull, []string{UnderMinISR, Receiving, Behind, Returning, NotGaining}},
	{NodeStarting, ofAbsence},
	{NotGaining, []string{UnderMinISR, TooFewReplicas, Receiving, Behind, Returning}},
	{Returning, []string{UnderMinISR, TooFewReplicas, Receiving, Behind}},
	{Backfilling, []string{NoCompleteCopy, ConsumersWait, OneCompleteCopy}},
}

// causesOf sorts problems, which have the worst first, under their causes. One without a known cause stands alone.
func causesOf(problems []api.Problem) (all []adminapi.Cause) {
	taken := make([]bool, len(problems))
	take := func(is func(api.Problem) bool) (indexes []int) {
		for i, p := range problems {
			if !taken[i] && is(p) {
				taken[i], indexes = true, append(indexes, i)
			}
		}
		return indexes
	}

	for _, f := range faults {
		// A degradation that is only a note is over, or too slight to explain anything.
		roots := take(func(p api.Problem) bool {
			return p.Kind == f.kind && (p.Kind != NodeDegraded || p.Level != api.LevelNote)
		})
		if len(roots) == 0 {
			continue
		}
		hasFault := func(node int32) bool {
			return slices.ContainsFunc(roots, func(i int) bool { return slices.Contains(problems[i].Nodes, node) })
		}
		// The effects of a backfill cannot occur without one, and name the nodes with the other copies.
		effects := take(func(p api.Problem) bool {
			return slices.Contains(f.effects, p.Kind) && (f.kind == Backfilling || slices.ContainsFunc(p.Nodes, hasFault))
		})
		all = append(all, adminapi.Cause{Problems: roots, Effects: effects})
	}
	for _, i := range take(func(api.Problem) bool { return true }) {
		all = append(all, adminapi.Cause{Problems: []int{i}})
	}

	worst := func(c adminapi.Cause) int { return slices.Min(slices.Concat(c.Problems, c.Effects)) }
	slices.SortFunc(all, func(a, b adminapi.Cause) int { return cmp.Compare(worst(a), worst(b)) })
	for i := range all {
		c := &all[i]
		c.First = c.Problems[0]
		if w := worst(*c); rank(problems[w].Level) < rank(problems[c.First].Level) {
			c.First = w
		}
		c.Runbook = runbookOf(problems, *c)
	}
	return all
}

// AffectedTopics returns the sorted topics that errors concern. The problems must name all their Raft groups.
func AffectedTopics(problems []api.Problem) []string {
	topics := map[string]bool{}
	for _, p := range problems {
		if p.Level != api.LevelError {
			continue
		}
		for _, group := range p.RaftGroups {
			if topic, partition := cutPartition(group); partition >= 0 {
				topics[topic] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(topics))
}
