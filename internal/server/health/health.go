package health

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/replicastate"
	"chronik/internal/base/semver"
)

// Kinds of problems.
const (
	NoMajority         = "no_majority"         // Raft groups whose majority is away or lost
	NoLeader           = "no_leader"           // Raft groups that have a majority and no leader
	HangingTransaction = "hanging_transaction" // transactions that should have ended
	NodeDown           = "node_down"           // a node that is out of reach
	NotJoined          = "not_joined"          // nodes that have not joined a restored or recovered cluster
	NodeStarting       = "node_starting"       // a node that does not serve clients yet
	NodeUnknown        = "node_unknown"        // a node that runs and does not report its state
	NodeDegraded       = "node_sick"           // a node whose disk, network or process is in trouble
	DiskFull           = "disk_full"           // a node that refuses records
	DiskNearlyFull     = "disk_nearly_full"    // a node that will soon refuse records
	Corrupt            = "damaged"             // halted or quarantined replicas
	DiskCorruption     = "disk_damage"         // nodes that found corrupt data recently
	Receiving          = "receiving"           // replicas that receive a snapshot
	Behind             = "behind"              // replicas that lack many entries
	TooFewReplicas     = "too_few_replicas"    // replicas on nodes that are away, or that are being replaced
	ObjectStore        = "object_store"        // nodes that do not upload to the object store of the others
	Backup             = "backup"              // uploads that fail or fall behind, backups that cannot be read
	BackupRepaired     = "backup_repaired"     // objects of backups that had to be uploaded again
	RemoteStalled      = "cold_stalled"        // partitions whose readers wait for an object store that fails
	FutureRecord       = "future_record"       // partitions whose retention waits for a record with a future time
	SingleReplica      = "single_replica"      // partitions with one replica, in a cluster of several nodes
	FewReplicas        = "few_replicas"        // partitions that should have more replicas
	TooManyReplicas    = "too_many_replicas"   // nodes near or above their limit of replicas
	Draining           = "draining"            // nodes that are being emptied
	Moving             = "moving"              // partitions whose replicas move
	Stalled            = "stalled"             // partitions whose replicas should move and cannot
	CompactionFails    = "compaction_fails"    // partitions that are not compacted because of errors
	MirrorStopped      = "mirror_stopped"      // mirrored topics that need an operator
	MirrorWaits        = "mirror_waits"        // partitions that get nothing from their source
	WrongStore         = "wrong_store"         // nodes that lack the object store with the remote segments
	RemoteLost         = "cold_lost"           // partitions whose remote segments are missing or corrupt
	Overdue            = "overdue"             // partitions whose old segments do not become remote
	Cloning            = "copying"             // partitions whose remote segments are copied from their source
	Clock              = "clock"               // nodes whose clock differs from the other nodes or the object store
	DifferentVersions  = "different_version"   // nodes with different versions
	DifferentSettings  = "different_settings"  // a node's file differs from a cluster setting in force
	AdminAddress       = "admin_address"       // admin addresses that are only reached on the node's own machine
	UnknownVariable    = "unknown_variable"    // variables of nodes that look like settings and are none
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

const refusesAdvice = "a process answers at its address; see docs/operate/runbooks.md#a-node-refuses-its-peers"

// nodeProblems reports nodes that do not answer or serve, and their disks.
func nodeProblems(nodes []api.NodeHealth, answers []Answer) []api.Problem {
	var out []api.Problem
	for i, n := range nodes {
		if Awaited(n) {
			continue // a problem of its own
		}
		p := api.Problem{Level: api.LevelWarning, Nodes: []int32{n.Node}}
		switch n.State {
		case api.NodeUnreachable:
			p.Kind, p.Text = NodeDown, fmt.Sprintf("node %d is down or unreachable: %s", n.Node, n.Reason)
			p.Since = n.Since
			p.Advise(startSteps(nodes)...)
			if errors.Is(answers[i].Err, ErrRefuses) {
				p.Advise(refusesAdvice)
			}
		case api.NodeUnknown:
			p.Kind, p.Text = NodeUnknown, fmt.Sprintf("node %d runs, but its state is unknown: %s", n.Node, n.Reason)
			if p.Advice = hint.Of(answers[i].Err); p.Advice == "" {
				p.Advice = "its admin.advertised, or admin.listen, must be reachable from here"
			}
		case api.NodeStarting:
			p = startProblem(n.Node, n.Reason)
		}
		if p.Kind != "" {
			out = append(out, p)
		}
		if n.Disk == nil || n.Disk.State == api.DiskOK || n.Disk.State == "" {
			continue
		}
		p = api.Problem{
			Kind:  DiskNearlyFull,
			Level: api.LevelWarning,
			Nodes: []int32{n.Node},
			Text:  fmt.Sprintf("node %d: %s", n.Node, n.Disk.Problem),
		}
		if n.Disk.State == api.DiskFull {
			p.Kind, p.Level, p.Since = DiskFull, api.LevelError, n.Disk.FullSince
		}
		if answers[i].State.Replicas.Tiers != nil {
			p.Advice = "a lower local.retention.ms or local.retention.bytes of tiered topics frees space and loses " +
				"no records, as long as the object store works"
		}
		out = append(out, p)
	}
	return out
}

const replaceStep = "if its disk is lost, see docs/operate/maintenance.md#replace-a-node"

// startSteps returns the advice for the nodes that are down. With several, a new disk may give up the last copy of
// some records, so it is not suggested.
func startSteps(nodes []api.NodeHealth) []string {
	down := slices.DeleteFunc(slices.Clone(nodes), func(n api.NodeHealth) bool { return n.State != api.NodeUnreachable })
	if len(down) > 1 {
		return []string{"start the nodes that are down; if one has stopped by itself, the end of its log has the reason"}
	}
	return []string{
		fmt.Sprintf("start node %d", down[0].Node),
		"if it has stopped by itself, the end of its log has the reason",
		replaceStep,
	}
}

// withoutReplacement takes back the step to replace a node that is down, unless that only costs redundancy.
func withoutReplacement(problems []api.Problem) {
	needsDisk := func(p api.Problem) bool { return p.Level == api.LevelError || p.Kind == OneCompleteCopy }
	if !slices.ContainsFunc(problems, needsDisk) {
		return
	}
	for i, p := range problems {
		if n := len(p.Steps); n > 0 && p.Steps[n-1] == replaceStep {
			problems[i].Advise(p.Steps[:n-1]...)
		}
	}
}

func startProblem(node int32, step string) api.Problem {
	return api.Problem{
		Kind: NodeStarting, Level: api.LevelWarning, Nodes: []int32{node},
		Text:   fmt.Sprintf("node %d does not serve clients yet: %s", node, step),
		Advice: "if this takes longer than a minute, see its log",
	}
}

// Starts corrects the verdict about a node of unknown state that is at this step of its start.
func (v *View) Starts(node int32, step string) {
	for i := range v.Nodes {
		if n := &v.Nodes[i]; n.Node == node && n.State == api.NodeUnknown {
			n.State, n.Reason, n.Isolated, n.Since = api.NodeStarting, step, false, api.Onset{}
		}
	}
	for i, p := range v.Problems {
		if (p.Kind == NodeUnknown || p.Kind == NodeIsolated) && slices.Contains(p.Nodes, node) {
			v.Problems[i] = startProblem(node, step)
		}
	}
}

// versionNote reports nodes with different versions. Nodes up to release 0.4.0 do not send theirs.
func versionNote(nodes []api.NodeHealth, held bool) []api.Problem {
	by := map[string][]int32{}
	var versions []string
	for _, n := range nodes {
		if n.State != api.NodeUp {
			continue
		}
		version := cmp.Or(n.Version, "0.4.0 or older")
		if by[version] == nil {
			versions = append(versions, version)
		}
		by[version] = append(by[version], n.Node)
	}
	if len(versions) < 2 {
		return nil
	}
	slices.SortStableFunc(versions, semver.Compare)
	var text []string
	for _, version := range versions {
		text = append(text, fmt.Sprintf("%s on %s", version, names(by[version])))
	}
	advice := "finish the upgrade"
	if held {
		advice = "finish the upgrade or the downgrade"
	}
	return []api.Problem{{
		Kind: DifferentVersions, Level: api.LevelNote, Text: "the nodes have different versions: " +
			strings.Join(text, "; "), Advice: advice,
	}}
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
		p := api.Problem{Kind: AdminAddress, Level: api.LevelNote, Nodes: users[addr]}
		switch {
		case len(p.Nodes) > 1:
			p.Text = fmt.Sprintf("%s have the same admin address, %s: commands reach only one of them there",
				nodesText(p.Nodes), addr)
		case remote && len(cl.Nodes) > 1 && isLoopback(addr):
			p.Text = fmt.Sprintf("the admin address of %s, %s, is reached only on its own machine", nodesText(p.Nodes),
				addr)
		default:
			continue
		}
		p.Advice = "set admin.listen or admin.advertised on each node to an address that the others reach, in a " +
			"private network"
		out = append(out, p)
	}
	return out
}

// variableNotes reports the variables that nodes ignore: those of other Kafka images, and on nodes up to 0.10 also
// mistyped ones. One of them may have been meant to protect the node.
func variableNotes(answers []Answer) []api.Problem {
	nodes := map[string][]int32{}
	for _, a := range answers {
		if a.State == nil {
			continue
		}
		for _, text := range a.State.Replicas.UnknownVariables {
			nodes[text] = append(nodes[text], a.State.Replicas.Node)
		}
	}
	var out []api.Problem
	for _, text := range slices.Sorted(maps.Keys(nodes)) {
		out = append(out, api.Problem{
			Kind: UnknownVariable, Level: api.LevelNote, Nodes: nodes[text],
			Text: "on " + nodesText(nodes[text]) + ", " + text, Advice: "correct or remove it before the next start",
		})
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
