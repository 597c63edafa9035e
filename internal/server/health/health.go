package health

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"maps"
	"net"
	"slices"
	"strings"

	"golang.org/x/mod/semver"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/hint"
	"chronik/internal/base/replicastate"
)

// States of a replica in the answers of the nodes, and stateUnreachable for those of nodes that do not answer.
const (
	stateRunning     = replicastate.Running
	stateReceiving   = replicastate.Receiving
	stateUnreachable = "unreachable"
)

// behindEntries is the number of entries from which a replica is reported as behind. Under load a healthy replica lacks
// some hundred for a moment.
const behindEntries = 1000

// judge adds the verdict to a View that has the states of its nodes.
func judge(v *View, answers []Answer) {
	h := &v.Health
	h.Problems = []api.Problem{}
	add := func(p ...api.Problem) { h.Problems = append(h.Problems, p...) }
	ofReplicas := v.replicaProblems(answers)
	add(v.withoutMajority()...)
	add(v.withoutLeader(answers, ofReplicas)...)
	add(v.refusedWrites()...)
	add(v.txnProblems()...)
	add(notJoined(h.Nodes)...)
	add(v.sharedAddresses()...)
	add(v.degradedNodes()...)
	add(v.linkProblems(answers)...)
	add(nodeProblems(h.Nodes, answers)...)
	add(ofReplicas...)
	add(v.lastCopyProblems()...)
	add(v.backfillProblems(h, answers)...)
	add(returnNotes(h, answers)...)
	add(speedUpNote(answers)...)
	add(backlogNotes(h.Problems, answers)...)
	add(saturationNote(answers)...)
	add(v.moveProblems()...)
	add(v.maintenanceProblems(h.Nodes)...)
	add(v.witnessNotes(answers)...)
	add(v.fewReplicas()...)
	add(v.compactionProblems()...)
	add(v.mirrorProblems()...)
	add(otherMirrorProblems(answers)...)
	add(groupProblems(answers)...)
	add(v.storeProblems(answers)...)
	add(v.oauthKeysProblems()...)
	add(jobProblems(h.Problems, answers)...)
	add(v.flappingNotes()...)
	add(v.retentionNotes()...)
	add(wrongClocks(answers)...)
	add(v.clockProblems(answers)...)
	add(corruptionNotes(answers)...)
	add(limitNotes(answers)...)
	add(openFileProblems(answers)...)
	add(clientProblems(answers)...)
	add(settingNotes(answers)...)
	add(versionNote(h.Nodes, v.Cluster.UpgradeHold != nil)...)
	add(upgradeNote(v.Cluster.UpgradeHold)...)
	add(adminNote(v.Cluster)...)
	add(complaintProblems(answers)...)
	add(variableNotes(answers)...)
	add(v.founderNotes()...)
	h.Problems = v.withOtherClusters(h.Problems, answers)
	h.Problems = blameDegradedNodes(v.blameLinks(h.Problems), h.Nodes)
	h.Problems = v.withHold(sumUpMinISR(h.Problems))
	h.Problems = withCertificates(h.Problems, v.Cluster.Nodes, answers)
	v.adviseOnLosses(h.Problems)
	withoutReplacement(h.Problems)
	nameTopics(h.Problems)
	h.Summary = fmt.Sprintf("healthy: %s, %s, all replicas are up to date", count(len(h.Nodes), "node"),
		count(len(v.groups)-len(v.Cluster.Internal), "partition"))
	conclude(h)
	h.Backup = v.backup(answers, h.Problems)
	h.Survival, h.Redundancy = v.survival(), v.redundancy()
}

// conclude puts the worst problems first, and decides whether the cluster is healthy.
func conclude(h *api.Health) {
	slices.SortStableFunc(h.Problems, func(a, b api.Problem) int { return cmp.Compare(rank(a.Level), rank(b.Level)) })
	n := 0
	for _, p := range h.Problems {
		if p.Level != api.LevelNote {
			n++
		}
	}
	h.Healthy = n == 0
	if !h.Healthy {
		h.Summary = "not healthy: " + count(n, "problem")
	}
}

func rank(level string) int {
	return slices.Index([]string{api.LevelError, api.LevelWarning, api.LevelNote}, level)
}

// reports yields the report of each node that has answered, with its index.
func reports(answers []Answer) iter.Seq2[int, *api.Replicas] {
	return func(yield func(int, *api.Replicas) bool) {
		for i, a := range answers {
			if a.State != nil && !yield(i, &a.State.Replicas) {
				return
			}
		}
	}
}

// ifAny returns the problem unless it names neither a node nor a Raft group.
func ifAny(p api.Problem) []api.Problem {
	if len(p.Nodes)+len(p.RaftGroups) == 0 {
		return nil
	}
	return []api.Problem{p}
}

// ledWith returns the sorted Raft groups whose leaders have some trouble, and the reason of the first.
func (v *View) ledWith(trouble func(*api.Replica) (reason string, has bool)) (groups []string, reason string) {
	for group, r := range v.leaders {
		if _, has := trouble(r); has {
			groups = append(groups, group)
		}
	}
	if len(groups) > 0 {
		slices.Sort(groups)
		reason, _ = trouble(v.leaders[groups[0]])
	}
	return groups, reason
}

// distinct returns the elements in their order, each once.
func distinct[T cmp.Ordered](all []T) []T { return slices.Compact(slices.Sorted(slices.Values(all))) }

// count returns the number with its noun: "1 node", "2 nodes".
func count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// shownNames is the number of names in a text. The fields of the problem have all.
const shownNames = 5

// names lists Raft groups or nodes.
func names[T any](all []T) string {
	var text []string
	for _, x := range all[:min(len(all), shownNames)] {
		text = append(text, fmt.Sprint(x))
	}
	if more := len(all) - len(text); more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(text, ", "), more)
	}
	return strings.Join(text, ", ")
}

// countPartitions counts Raft groups. Users have not created the internal ones, and no other figure includes them.
func countPartitions(groups []string) string {
	internal := 0
	for _, group := range groups {
		if isInternal(group) {
			internal++
		}
	}
	return partitionsText(len(groups)-internal, internal)
}

// partitionsText returns "10 partitions and 9 internal ones".
func partitionsText(ofTopics, internal int) string {
	switch {
	case internal == 0:
		return count(ofTopics, "partition")
	case ofTopics == 0:
		return count(internal, "internal partition")
	}
	return count(ofTopics, "partition") + " and " + count(internal, "internal one")
}

// partitionNames lists Raft groups, the internal ones last. It always shows the metadata, because the runbooks ask for it.
func partitionNames(groups []string) string {
	var ofTopics, internal []string
	for _, group := range groups {
		if isInternal(group) {
			internal = append(internal, group)
		} else {
			ofTopics = append(ofTopics, group)
		}
	}
	all := slices.Concat(ofTopics, internal)
	if i := slices.Index(all, metaGroup); i >= shownNames {
		all[shownNames-1], all[i] = all[i], all[shownNames-1]
	}
	return names(all)
}

// listed returns "2 partitions without a leader: a-0, a-1".
func listed(groups []string, what string) string {
	return fmt.Sprintf("%s %s: %s", countPartitions(groups), what, partitionNames(groups))
}

func isInternal(topic string) bool { return topic == "" || strings.HasPrefix(topic, "__") }

// nodes returns the state of every node.
func (v *View) nodes(answers []Answer) []api.NodeHealth {
	led := map[int32]int{}
	for _, l := range v.led {
		if !l.Internal {
			led[l.node]++
		}
	}
	out, awaited := []api.NodeHealth{}, v.Cluster.NotJoined()
	for i, n := range v.Cluster.Nodes {
		h := api.NodeHealth{Node: n.ID, State: api.NodeUp, Leaders: led[n.ID], Draining: n.Draining}
		h.Degradation = n.Degradation
		switch st := answers[i].State; {
		case st != nil:
			h.Version, h.Disk, h.Replicas = st.Replicas.Version, st.Replicas.Disk, len(answers[i].Figures.Rows)
			h.Witnesses = v.witnessesAmong(answers[i].Figures.Rows)
			h.InternalReplicas = v.internalReplicasOn(n.ID)
			if st.Replicas.Starting != "" {
				h.State, h.Reason = api.NodeStarting, st.Replicas.Starting
			}
		case slices.Contains(awaited, n.ID):
			h.State, h.Reason = api.NodeUnreachable, reasonNotJoined
		case !v.isDown(n.ID):
			h.State, h.Reason = api.NodeUnknown, errorText(answers[i].Err)
		default:
			h.State, h.Reason = api.NodeUnreachable, v.absenceReason(answers[i].Err)
			h.Since = v.lastContact(answers, nil, []int32{n.ID})
		}
		out = append(out, h)
	}
	return out
}

// internalReplicasOn counts the replicas of the metadata and of the coordinators that a node reports.
func (v *View) internalReplicasOn(node int32) (n int) {
	for _, p := range v.Cluster.Internal {
		for _, r := range p.Replicas {
			if r.Node == node && v.rows[r.ReplicaID] != nil {
				n++
			}
		}
	}
	return n
}

// absenceReason says why a node is unreachable. If the node that judges has no connection, it names all that have none.
func (v *View) absenceReason(err error) string {
	var running []int32
	for _, n := range v.Cluster.Nodes {
		if !slices.Contains(v.Missing, n.ID) {
			running = append(running, n.ID)
		}
	}
	if errors.Is(err, ErrNotReached) && len(running) > 1 {
		return nodesText(running) + " do not reach it"
	}
	return errorText(err)
}

func errorText(err error) string {
	if err == nil {
		return "no response"
	}
	return err.Error()
}

// isDown reports whether the node is out of reach for everyone. Node 0 is an unknown leader.
func (v *View) isDown(node int32) bool {
	n := v.Cluster.NodeByID(node)
	return n == nil || (!n.Alive && !v.links.reached[node] && slices.Contains(v.Missing, node))
}

// ErrRefuses is the error in the Answer of a node that refuses the connections of the node that judges.
var ErrRefuses = errors.New("it refuses the connection")

// ErrNotReached is the error in the Answer of a node with which the node that judges has no connection. Its text
// follows the name of the second.
var ErrNotReached = errors.New("does not reach it")

const (
	refusesAdvice  = "a process answers at its address; see docs/operate/runbooks.md#a-node-refuses-its-peers"
	startAllAdvice = "start the nodes that are down; if one has stopped by itself, the end of its log has the reason"
	tieredAdvice   = "a lower local.retention.ms or local.retention.bytes of tiered topics frees space and loses no " +
		"records, as long as the object store works"
)

// nodeProblems reports nodes that do not answer or serve, and their disks.
func nodeProblems(nodes []api.NodeHealth, answers []Answer) (out []api.Problem) {
	down := slices.DeleteFunc(slices.Clone(nodes), func(n api.NodeHealth) bool { return n.State != api.NodeUnreachable })
	for i, n := range nodes {
		switch err := answers[i].Err; {
		case Awaited(n): // a problem of its own
		case n.State == api.NodeUnreachable:
			// With several nodes down, a new disk may give up the last copy of some records, so it is not suggested.
			out = append(out, finding.NodeDown.On(n.Node).Since(n.Since).With(n.Node).
				AdviseIf(len(down) > 1, startAllAdvice).AdviseIf(errors.Is(err, ErrRefuses), refusesAdvice).
				Textf("node %d is down or unreachable: %s", n.Node, n.Reason))
		case n.State == api.NodeUnknown:
			out = append(out, unknownProblem(n, hint.Of(err)))
		case n.State == api.NodeStarting:
			out = append(out, startProblem(n.Node, n.Reason))
		}
		if n.Disk == nil || n.Disk.State == api.DiskOK || n.Disk.State == "" {
			continue
		}
		disk := finding.DiskNearlyFull.Draft
		if n.Disk.State == api.DiskFull {
			disk = finding.DiskFull.Since(n.Disk.FullSince)
		}
		isTiered := answers[i].State.Replicas.Tiers != nil
		out = append(out, disk.On(n.Node).AdviseIf(isTiered, tieredAdvice).Textf("node %d: %s", n.Node, n.Disk.Problem))
	}
	return out
}

// withoutReplacement takes back the step to replace a node that is down, unless that only costs redundancy.
func withoutReplacement(problems []api.Problem) {
	needsDisk := func(p api.Problem) bool { return p.Level == api.LevelError || finding.OneCompleteCopy.Is(p) }
	if !slices.ContainsFunc(problems, needsDisk) {
		return
	}
	for i, p := range problems {
		if n := len(p.Steps); n > 0 && p.Steps[n-1] == finding.ReplaceStep {
			problems[i].Advise(p.Steps[:n-1]...)
		}
	}
}

func startProblem(node int32, step string) api.Problem {
	return finding.NodeStarting.On(node).Textf("node %d does not serve clients yet: %s", node, step)
}

func unknownProblem(n api.NodeHealth, advice string) api.Problem {
	return finding.NodeUnknown.On(n.Node).AdviseIf(advice != "", advice).
		Textf("node %d runs, but its state is unknown: %s", n.Node, n.Reason)
}

// Starts corrects the verdict about a node of unknown state that is at this step of its start.
func (v *View) Starts(node int32, step string) {
	for i := range v.Nodes {
		if n := &v.Nodes[i]; n.Node == node && n.State == api.NodeUnknown {
			n.State, n.Reason, n.Isolated, n.Since = api.NodeStarting, step, false, api.Onset{}
		}
	}
	for i, p := range v.Problems {
		if (finding.NodeUnknown.Is(p) || finding.NodeIsolated.Is(p)) && slices.Contains(p.Nodes, node) {
			v.Problems[i] = startProblem(node, step)
		}
	}
}

// versionNote reports nodes with different versions.
func versionNote(nodes []api.NodeHealth, held bool) []api.Problem {
	by := map[string][]int32{}
	for _, n := range nodes {
		if n.State == api.NodeUp {
			by[n.Version] = append(by[n.Version], n.Node)
		}
	}
	versions := slices.Sorted(maps.Keys(by))
	if len(versions) < 2 {
		return nil
	}
	slices.SortStableFunc(versions, func(a, b string) int { return semver.Compare("v"+a, "v"+b) })
	var text []string
	for _, version := range versions {
		text = append(text, fmt.Sprintf("%s on %s", version, names(by[version])))
	}
	return []api.Problem{finding.DifferentVersions.AdviseIf(held, "finish the upgrade or the downgrade").
		Text("the nodes have different versions: " + strings.Join(text, "; "))}
}

// adminNote reports admin addresses that several nodes share, or that other machines do not reach.
func adminNote(cl *api.Cluster) []api.Problem {
	users := map[string][]int32{}
	remote := false
	for _, n := range cl.Nodes {
		remote = remote || (n.Raft != "" && !isLoopback(n.Raft))
		if addr := api.Reachable(n.Admin, n.Kafka); addr != "" && !n.Outside {
			users[addr] = append(users[addr], n.ID)
		}
	}
	var out []api.Problem
	for _, addr := range slices.Sorted(maps.Keys(users)) {
		switch nodes := users[addr]; {
		case len(nodes) > 1:
			out = append(out, finding.AdminAddress.On(nodes...).Textf(
				"%s have the same admin address, %s: commands reach only one of them there", nodesText(nodes), addr))
		case remote && len(cl.Nodes) > 1 && isLoopback(addr):
			out = append(out, finding.AdminAddress.On(nodes...).Textf(
				"the admin address of %s, %s, is reached only on its own machine", nodesText(nodes), addr))
		}
	}
	return out
}

// variableNotes reports the variables that nodes ignore: those of other Kafka images, and on nodes up to 0.10 also
// mistyped ones. One of them may have been meant to protect the node.
func variableNotes(answers []Answer) (out []api.Problem) {
	nodes := map[string][]int32{}
	for _, r := range reports(answers) {
		for _, text := range r.UnknownVariables {
			nodes[text] = append(nodes[text], r.Node)
		}
	}
	for _, text := range slices.Sorted(maps.Keys(nodes)) {
		out = append(out, finding.UnknownVariable.On(nodes[text]...).Textf("on %s, %s", nodesText(nodes[text]), text))
	}
	return out
}

func nodesText(ids []int32) string {
	if len(ids) == 1 {
		return "node " + names(ids)
	}
	return "nodes " + names(ids)
}

func isLoopback(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	ip := net.ParseIP(host)
	return err == nil && (host == "localhost" || (ip != nil && ip.IsLoopback()))
}
