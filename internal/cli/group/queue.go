package group

import (
	"fmt"
	"io"
	"maps"
	"slices"

	"chronik/internal/base/api"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
)

// shownLocks is the number of locks that are shown without -o wide.
const shownLocks = 20

// describeQueue prints the jobs of a share group: their sums, those of each partition, and who has which.
func describeQueue(w io.Writer, l *ui.Listing, g *adminapi.GroupDetail) error {
	if g.Queue != nil {
		n := queueCells(g.Queue, "unknown")
		ui.Printf(w, "records: waiting %s, in flight %s, retried %s, failed %s, unwritten dead-letter records %s, "+
			"oldest %s, delayed %s\n", n[0], n[1], n[2], n[3], n[4], n[5], n[6])
	}
	var rows [][]string
	unknown := map[string][]string{}
	for _, p := range g.Partitions {
		row := slices.Concat(offsetCells(p), []string{fmt.Sprint(p.Members)}, queueCells(p.Queue, "?"))
		rows = append(rows, append(row, ui.Either(p.Queue == nil, "-", timeLagText(p.LagSeconds))))
		if p.QueueUnknown != "" {
			unknown[p.QueueUnknown] = append(unknown[p.QueueUnknown], fmt.Sprintf("%s-%d", p.Topic, p.Partition))
		}
	}
	if err := ui.Table(w, []string{
		"TOPIC", "PARTITION", "START", "END", "LAG", "MEMBERS",
		"WAITING", "IN-FLIGHT", "RETRIED", "FAILED", "UNWRITTEN", "OLDEST", "DELAYED", "TIME-LAG",
	}, rows); err != nil {
		return err
	}
	for _, reason := range slices.Sorted(maps.Keys(unknown)) {
		ui.Printf(w, "? in %s: %s\n", ui.SomeOf(unknown[reason]), reason)
	}
	if g.Queue != nil && g.Queue.DueBehindKey > 0 {
		ui.Printf(w, "due, but behind a delayed record of the same key: %s, counted in DELAYED, OLDEST and TIME-LAG\n",
			ui.Counted(g.Queue.DueBehindKey, "record"))
	}
	return describeLocks(w, l, g)
}

// queueCells returns the seven numbers of a queue, which may be nil.
func queueCells(q *api.Queue, unknown string) (cells []string) {
	if q == nil {
		return slices.Repeat([]string{"-"}, 7)
	}
	for _, n := range []int64{q.Waiting, q.InFlight, q.Retried, q.Failed, q.UnwrittenDeadLetters} {
		cells = append(cells, ui.Either(n < 0, unknown, fmt.Sprint(n)))
	}
	oldest := ui.Either(q.Waiting == 0 && q.InFlight == 0 && q.OldestSeconds == 0, "-", ui.ShortTime(q.OldestSeconds))
	delayed := ui.Either(q.Delayed < 0, unknown, fmt.Sprint(q.Delayed))
	return append(cells, ui.Either(q.OldestSeconds < 0, unknown, oldest), delayed)
}

func describeLocks(w io.Writer, l *ui.Listing, g *adminapi.GroupDetail) error {
	var rows [][]string
	unlisted := g.UnlistedJobs
	for _, lock := range g.Locks {
		if len(rows) >= shownLocks && !l.Wide() {
			unlisted += lock.LastOffset - lock.FirstOffset + 1
			continue
		}
		offsets := fmt.Sprint(lock.FirstOffset)
		if lock.LastOffset > lock.FirstOffset {
			offsets += fmt.Sprint("-", lock.LastOffset)
		}
		rows = append(rows, []string{
			lock.Topic, fmt.Sprint(lock.Partition), offsets, fmt.Sprint(lock.Try), ui.ShortTime(lock.HeldSeconds),
			ui.ShortTime(lock.LeftSeconds), ui.OrDash(lock.ClientID), ui.OrDash(lock.Host), lock.Member,
		})
	}
	if len(rows) == 0 {
		return nil
	}
	fmt.Fprintln(w, "\nin flight, the longest first:")
	header := []string{"TOPIC", "PARTITION", "OFFSETS", "ATTEMPT", "HELD", "LEFT", "CLIENT", "HOST", "MEMBER"}
	err := ui.Table(w, header, rows)
	if unlisted > 0 {
		ui.Printf(w, "the list is cut: it lacks %s%s\n", ui.Counted(unlisted, "record"),
			ui.Either(len(rows) < len(g.Locks), "; -o wide shows more", ""))
	}
	return err
}
