package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/server/health"
)

func printStatus(w io.Writer, l *listing, v *health.View) error {
	if l.asJSON() {
		return l.print(w, v, nil, nil)
	}
	printHealth(w, &v.Health)
	fmt.Fprintf(w, "\ncluster %s\n%s\n\n", orDash(v.Cluster.ClusterID), backupLine(v.Backup, time.Now()))
	if err := printNodes(w, l, v); err != nil {
		return err
	}
	if l.wide() {
		fmt.Fprintln(w)
		if err := firstErr(printWithoutQuorum(w, v), printMoves(w, v.Moves.Moves), printReplicas(w, v)); err != nil {
			return err
		}
	}
	if err := printCompaction(w, l, v); err != nil || len(v.Transfers) == 0 {
		return err
	}
	fmt.Fprintln(w)
	return printTransfers(w, v.Transfers)
}

// printCompaction lists the partitions that are being compacted or whose compaction failed; with -o wide all compacted
// ones.
func printCompaction(w io.Writer, l *listing, v *health.View) error {
	var rows [][]string
	for _, r := range v.Replicas {
		c := r.Compaction
		if c == nil || r.Role != "leader" {
			continue
		}
		if l.wide() || c.State == api.CompactionRunning || c.State == api.CompactionFailed {
			rows = append(rows, append([]string{r.RaftGroup, fmt.Sprint(r.Node)}, compactionRow(c)...))
		}
	}
	if len(rows) == 0 {
		return nil
	}
	fmt.Fprintln(w)
	return table(w, append([]string{"PARTITION", "NODE"}, compactionHeader...), rows)
}

// printHealth prints the verdict and the problems with advice.
func printHealth(w io.Writer, h *api.Health) {
	fmt.Fprintln(w, h.Summary)
	for _, p := range h.Problems {
		fmt.Fprintf(w, "- %s\n", p.Text)
		if p.Advice != "" {
			fmt.Fprintf(w, "  %s\n", p.Advice)
		}
	}
}

func printNodes(w io.Writer, l *listing, v *health.View) error {
	var rows [][]string
	for i, h := range v.Nodes {
		n := v.Cluster.Nodes[i]
		row := []string{
			fmt.Sprint(n.ID), h.State, orDash(h.Version), diskText(h.Disk), fmt.Sprint(h.Leaders),
			fmt.Sprint(h.Replicas), orDash(n.Kafka), orDash(n.Admin), orDash(n.Rack), n.DirectoryID,
		}
		if h.State == api.NodeUnreachable || h.State == api.NodeUnknown {
			row[4], row[5] = "-", "-"
		}
		if h.Draining && h.State == api.NodeUp {
			row[1] = "draining"
		}
		if health.Awaited(h) {
			row[1] = "not-joined"
		}
		rows = append(rows, row)
	}
	return l.table(w, []string{"NODE", "STATE", "VERSION", "DISK USED", "LEADERS", "REPLICAS", "KAFKA", "ADMIN"},
		[]string{"RACK", "STORE"}, rows)
}

// diskText describes a disk as df does: bytes that are reserved for the system are neither used nor free. Nodes up to
// release 0.5.0 do not report the used bytes.
func diskText(d *api.Disk) string {
	if d == nil || d.SizeBytes <= 0 {
		return "-"
	}
	used, all := d.SizeBytes-d.FreeBytes, d.SizeBytes
	if d.UsedBytes > 0 {
		used, all = d.UsedBytes, d.UsedBytes+d.FreeBytes
	}
	return fmt.Sprintf("%d%% of %s", (100*used+all-1)/all, size(d.SizeBytes))
}

func printTransfers(w io.Writer, all []api.Transfer) error {
	var rows [][]string
	for _, t := range all {
		rows = append(rows, []string{
			t.RaftGroup, fmt.Sprint(t.Source), fmt.Sprint(t.Target), t.State, size(int64(t.BytesDone)),
			size(int64(t.BytesTotal)), size(int64(t.BytesReused)),
			size(int64(t.BytesPerSecond)) + "/s", timeLeft(t), fmt.Sprint(t.Attempts),
		})
	}
	return table(w, []string{"TRANSFER", "FROM", "TO", "STATE", "DONE", "TOTAL", "REUSED", "RATE", "LEFT", "ATTEMPTS"},
		rows)
}

// printWithoutQuorum lists the groups without a majority and their missing voters.
func printWithoutQuorum(w io.Writer, v *health.View) error {
	if len(v.WithoutQuorum) == 0 {
		return nil
	}
	var rows [][]string
	for _, f := range v.WithoutQuorum {
		var why []string
		for _, m := range f.Missing {
			if m.State == "replaced" {
				why = append(why,
					fmt.Sprintf("node %d: another disk (store %.8s, it was %.8s)", m.Node,
						m.CurrentDirectoryID, m.DirectoryID))
			} else {
				why = append(why, fmt.Sprintf("node %d: %s (store %.8s)", m.Node, m.State, m.DirectoryID))
			}
		}
		rows = append(rows, []string{
			f.RaftGroup, fmt.Sprintf("%d of %d", f.Present, f.Voters), strconv.FormatBool(f.Lost),
			strings.Join(why, ", "),
		})
	}
	err := table(w, []string{"WITHOUT A MAJORITY", "PRESENT", "LOST", "MISSING"}, rows)
	fmt.Fprintln(w)
	return err
}

// printMoves lists the partitions whose replicas move.
func printMoves(w io.Writer, moves []api.MoveProgress) error {
	if len(moves) == 0 {
		return nil
	}
	var rows [][]string
	for _, m := range moves {
		rows = append(rows, []string{
			m.RaftGroup, nodeList(m.From), nodeList(m.To), m.State, size(m.BytesDone),
			size(m.BytesTotal), orDash(m.Reason),
			m.WaitsFor,
		})
	}
	err := table(w, []string{"MOVE", "FROM", "TO", "STATE", "DONE", "TOTAL", "REASON", "WAITS FOR"}, rows)
	fmt.Fprintln(w)
	return err
}

// knownByLeader are the columns that have a value if the replica's node does not answer.
var knownByLeader = []string{"GROUP", "NODE", "ROLE", "STATE", "LAG", "REPLICA", "MATCH", "LAG BYTES"}

func printReplicas(w io.Writer, v *health.View) error {
	slices.SortStableFunc(v.Replicas, func(a, b api.Replica) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Node, b.Node))
	})
	commits, terms := map[string]uint64{}, map[string]uint64{}
	for _, r := range v.Replicas {
		commits[r.RaftGroup] = max(commits[r.RaftGroup], r.CommitIndex)
		if r.Role == "leader" {
			terms[r.RaftGroup] = max(terms[r.RaftGroup], r.Term)
		}
	}
	header := []string{
		"GROUP", "NODE", "ROLE", "STATE", "TERM", "APPLIED", "LAG", "SNAPSHOT", "START", "HIGH", "TRANSFER",
		"REPLICA", "FIRST", "LAST", "COMMIT", "INSTALLED", "RECEIVED", "REUSED", "REPLAYED", "MATCH", "LAG BYTES",
	}
	var rows [][]string
	for _, r := range v.Replicas {
		// If the leader does not answer, the highest commit index of the other replicas is the best estimate.
		lag, match, lagBytes := commits[r.RaftGroup]-min(commits[r.RaftGroup], r.AppliedIndex), "-", "-"
		if p := r.Progress; p != nil {
			lag, match, lagBytes = p.LagEntries, fmt.Sprint(p.MatchIndex), fmt.Sprint(p.LagBytes)
		}
		role := r.Role
		if role == "leader" && r.Term < terms[r.RaftGroup] {
			role = "old leader" // it does not know its successor yet, and commits nothing
		}
		row := []string{
			r.RaftGroup, fmt.Sprint(r.Node), role, r.State, fmt.Sprint(r.Term),
			fmt.Sprint(r.AppliedIndex), fmt.Sprint(lag),
			fmt.Sprint(r.CheckpointIndex),
			fmt.Sprint(r.LogStartOffset), fmt.Sprint(r.HighWatermark), transferText(r.Transfer),
			fmt.Sprint(r.ReplicaID), fmt.Sprint(r.FirstIndex), fmt.Sprint(r.LastIndex), fmt.Sprint(r.CommitIndex),
			fmt.Sprint(r.SnapshotsInstalled), fmt.Sprint(r.SnapshotBytesReceived), fmt.Sprint(r.SnapshotBytesReused),
			fmt.Sprint(r.EntriesReplayed), match, lagBytes,
		}
		for i := range row {
			if r.State == "unreachable" && !slices.Contains(knownByLeader, header[i]) {
				row[i] = "-"
			}
		}
		rows = append(rows, row)
	}
	return table(w, header, rows)
}

func transferText(t *api.Transfer) string {
	if t == nil {
		return "-"
	}
	return fmt.Sprintf("%d/%d bytes from node %d", t.BytesDone, t.BytesTotal, t.Source)
}
