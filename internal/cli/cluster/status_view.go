package cluster

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/server/health"
)

// BackupLine describes the backup in one line. Its time is in the zone of now, and has the date unless that is today.
func BackupLine(cluster string, b api.BackupState, now time.Time) string {
	at, layout := b.CompleteUpTo.In(now.Location()), "15:04"
	if at.Format(time.DateOnly) != now.Format(time.DateOnly) {
		layout = "2006-01-02 15:04"
	}
	switch {
	case ident.IsStaging(cluster):
		return "no backup, because this is a staging cluster"
	case b.State == api.BackupNone:
		return "no backup, because object_store.url is not set"
	case b.State == api.BackupComplete:
		return "backup complete up to " + at.Format(layout)
	case b.State == api.BackupPending:
		return "backup not confirmed yet, because the cluster, the object store or a leader is new"
	case b.State != api.BackupAtRisk:
		return "backup not known, because the leaders of some partitions do not report it"
	case at.IsZero():
		return "backup at risk, and not complete"
	}
	return "backup at risk, and complete only up to " + at.Format(layout)
}

func printStatus(w io.Writer, l *ui.Listing, v *health.View) error {
	if l.AsJSON() {
		return ui.PrintJSON(w, struct {
			adminapi.Triage
			*health.View
		}{health.Triage(&v.Health), v})
	}
	printHealth(w, &v.Health)
	ui.Printf(w, "\ncluster %s\n%s\n", clusterTitle(v.Cluster),
		BackupLine(v.Cluster.ClusterID, v.Backup, time.Now()))
	if v.Survival != nil {
		ui.Printf(w, "%s\n", v.Survival.Text)
	}
	fmt.Fprintln(w)
	if err := cmp.Or(printNodes(w, l, v), printZones(w, v.Survival), printLinks(w, l, v.BrokenLinks)); err != nil {
		return err
	}
	if l.Wide() {
		fmt.Fprintln(w)
		if err := cmp.Or(printWithoutQuorum(w, v), printMoves(w, v.Moves.Moves), printReplicas(w, v)); err != nil {
			return err
		}
	}
	if err := printCompaction(w, l, v); err != nil || len(v.Transfers) == 0 {
		return err
	}
	fmt.Fprintln(w)
	return printTransfers(w, l, v.Transfers)
}

// clusterTitle returns the id of a cluster, and its name if it has one.
func clusterTitle(cl *api.Cluster) string {
	if cl.Name == "" {
		return ui.OrDash(cl.ClusterID)
	}
	return fmt.Sprintf("%s (%s)", ui.OrDash(cl.ClusterID), cl.Name)
}

// shownRows is the number of transfers or compactions that status lists without -o wide.
const shownRows = 20

// shortTable prints a table. Without -o wide, it prints the first rows and the number of the others.
func shortTable(w io.Writer, l *ui.Listing, header []string, rows [][]string) error {
	if l.Wide() || len(rows) <= shownRows {
		return ui.Table(w, header, rows)
	}
	err := ui.Table(w, header, rows[:shownRows])
	ui.Printf(w, "and %d more; -o wide lists all\n", len(rows)-shownRows)
	return err
}

// printCompaction lists the partitions that are being compacted or whose compaction failed; with -o wide all compacted
// ones.
func printCompaction(w io.Writer, l *ui.Listing, v *health.View) error {
	var rows [][]string
	for _, r := range v.Replicas {
		c := r.Compaction
		if c == nil || r.Role != "leader" {
			continue
		}
		if l.Wide() || health.Compacts(&r) {
			rows = append(rows, append([]string{r.RaftGroup, fmt.Sprint(r.Node)}, CompactionRow(c)...))
		}
	}
	if len(rows) == 0 {
		return nil
	}
	fmt.Fprintln(w)
	return shortTable(w, l, append([]string{"PARTITION", "NODE"}, CompactionHeader...), rows)
}

func printNodes(w io.Writer, l *ui.Listing, v *health.View) error {
	header := []string{"NODE", "STATE", "VERSION", "DISK USED", "LEADERS", "REPLICAS", "KAFKA", "ADMIN"}
	witnessed := slices.ContainsFunc(v.Nodes, func(h api.NodeHealth) bool { return h.Witnesses > 0 })
	if witnessed {
		header = slices.Insert(header, 6, "WITNESSES")
	}

	var rows [][]string
	for i, h := range v.Nodes {
		n := v.Cluster.Nodes[i]
		row := []string{
			fmt.Sprint(n.ID), nodeState(h), ui.OrDash(h.Version), diskText(h.Disk), fmt.Sprint(h.Leaders),
			fmt.Sprint(h.Replicas), ui.OrDash(n.Kafka), ui.OrDash(n.Admin), ui.OrDash(n.Rack), n.DirectoryID,
		}
		witnesses := fmt.Sprint(h.Witnesses)
		if h.State == api.NodeUnreachable || h.State == api.NodeUnknown {
			row[4], row[5], witnesses = "-", "-", "-"
		}
		if witnessed {
			row = slices.Insert(row, 6, witnesses)
		}
		rows = append(rows, row)
	}
	return l.Table(w, header, []string{"RACK", "DIRECTORY ID"}, rows)
}

// printZones lists the zones, and the harm that the loss of each would do.
func printZones(w io.Writer, s *api.Survival) error {
	if s == nil || len(s.Zones) == 0 {
		return nil
	}
	var rows [][]string
	for _, z := range s.Zones {
		rows = append(rows, []string{z.Name, ui.NodeList(z.Nodes), fmt.Sprint(z.WouldStop)})
	}
	fmt.Fprintln(w)
	return ui.Table(w, []string{"ZONE", "NODES", "PARTITIONS THAT ITS LOSS STOPS"}, rows)
}

// printLinks lists the pairs of running nodes that are not connected.
func printLinks(w io.Writer, l *ui.Listing, broken []api.BrokenLink) error {
	if len(broken) == 0 {
		return nil
	}
	var rows [][]string
	for _, link := range broken {
		rows = append(rows, []string{fmt.Sprintf("%d to %d", link.From, link.To), ui.OrDash(link.Error)})
	}
	fmt.Fprintln(w)
	return shortTable(w, l, []string{"BROKEN LINK", "LAST ERROR"}, rows)
}

// diskText describes a disk as df does: bytes that are reserved for the system are neither used nor free.
func diskText(d *api.Disk) string {
	if d == nil || d.UsedBytes+d.FreeBytes <= 0 {
		return "-"
	}
	all := d.UsedBytes + d.FreeBytes
	return fmt.Sprintf("%d%% of %s", (100*d.UsedBytes+all-1)/all, ui.Size(d.SizeBytes))
}

func printTransfers(w io.Writer, l *ui.Listing, all []api.Transfer) error {
	if len(all) > shownRows {
		slices.SortStableFunc(all, func(a, b api.Transfer) int { return cmp.Compare(b.BytesTotal, a.BytesTotal) })
	}
	var rows [][]string
	for _, t := range all {
		rows = append(rows, []string{
			t.RaftGroup, fmt.Sprint(t.Source), fmt.Sprint(t.Target), t.State, ui.Size(int64(t.BytesDone)),
			ui.Size(int64(t.BytesTotal)), ui.Size(int64(t.BytesReused)),
			ui.Size(int64(t.BytesPerSecond)) + "/s", TimeLeft(t), fmt.Sprint(t.Attempts),
		})
	}
	return shortTable(w, l, []string{
		"TRANSFER", "FROM", "TO", "STATE", "DONE", "TOTAL", "REUSED", "RATE", "LEFT",
		"ATTEMPTS",
	},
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
			if m.State == api.VoterReplaced {
				why = append(why,
					fmt.Sprintf("node %d: another disk (directory id %.8s, it was %.8s)", m.Node,
						m.CurrentDirectoryID, m.DirectoryID))
			} else {
				why = append(why, fmt.Sprintf("node %d: %s (directory id %.8s)", m.Node, m.State, m.DirectoryID))
			}
		}
		rows = append(rows, []string{
			f.RaftGroup, fmt.Sprintf("%d of %d", f.Present, f.Voters), strconv.FormatBool(f.Lost),
			strings.Join(why, ", "),
		})
	}
	err := ui.Table(w, []string{"WITHOUT A MAJORITY", "PRESENT", "LOST", "MISSING"}, rows)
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
			m.RaftGroup, placeText(m.From, m.FromWitness), placeText(m.To, m.ToWitness), m.State,
			ui.Size(m.BytesDone), ui.Size(m.BytesTotal), ui.OrDash(m.Reason), m.WaitsFor,
		})
	}
	err := ui.Table(w, []string{"MOVE", "FROM", "TO", "STATE", "DONE", "TOTAL", "REASON", "WAITS FOR"}, rows)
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
		"GROUP", "NODE", "ROLE", "STATE", "TERM", "APPLIED", "LAG", "SNAPSHOT", "LOG START", "HIGH WATERMARK",
		"TRANSFER", "REPLICA", "FIRST", "LAST", "COMMIT", "INSTALLED", "RECEIVED", "REUSED", "REPLAYED", "MATCH",
		"LAG BYTES",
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
		if r.Witness {
			role += " (witness)"
		}
		row := []string{
			r.RaftGroup, fmt.Sprint(r.Node), role, r.State, fmt.Sprint(r.Term),
			fmt.Sprint(r.AppliedIndex), fmt.Sprint(lag),
			fmt.Sprint(r.CheckpointIndex),
			fmt.Sprint(r.LogStartOffset), fmt.Sprint(r.HighWatermark), transferText(&r),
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
	return ui.Table(w, header, rows)
}

func transferText(r *api.Replica) string {
	switch t := r.Transfer; {
	case t != nil:
		return fmt.Sprintf("%d/%d bytes from node %d", t.BytesDone, t.BytesTotal, t.Source)
	case r.ApplyWaits:
		return "waits for a file or for space"
	case r.Incomplete:
		return fmt.Sprintf("backfills %d bytes", r.MissingBytes)
	}
	return "-"
}

// TimeLeft returns the estimated rest of a transfer, or a dash without an estimate. The rate of the first second is too
// low.
func TimeLeft(t api.Transfer) string {
	return ui.Either(t.SecondsLeft <= 0 || t.Seconds < 1, "-", ui.ShortTime(t.SecondsLeft))
}

// CompactionHeader names the columns of CompactionRow.
var CompactionHeader = []string{"COMPACTION", "DIRTY", "OF", "OLDEST", "LAST PASS", "REASON"}

// CompactionRow has the columns of CompactionHeader.
func CompactionRow(c *api.Compaction) []string {
	oldest, last := "-", "-"
	if c.OldestDirtySeconds > 0 {
		oldest = ui.ShortTime(c.OldestDirtySeconds)
	}
	if p := c.Last; p != nil {
		last = ui.ShortTime(p.SecondsAgo) + " ago, nothing to remove"
		if p.BytesBefore > 0 {
			last = fmt.Sprintf("%s ago, %s to %s", ui.ShortTime(p.SecondsAgo), ui.Size(p.BytesBefore),
				ui.Size(p.BytesAfter))
		}
	}
	state := c.State
	if c.RunningSeconds > 0 {
		state += " for " + ui.ShortTime(c.RunningSeconds)
	}
	reason := strings.ReplaceAll(c.Reason, "\n", " ")
	if c.RetrySeconds > 0 {
		reason += fmt.Sprintf(" (next attempt in %s)", ui.ShortTime(c.RetrySeconds))
	}
	return []string{state, ui.Size(c.DirtyBytes), ui.Size(c.TotalBytes), oldest, last, ui.OrDash(reason)}
}
