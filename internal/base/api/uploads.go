package api

import (
	"context"
	"maps"
	"slices"
	"time"
)

const (
	// uploadLeaderWithin is how long AwaitUploads waits for an election, and uploadPause its pause between requests.
	uploadLeaderWithin = 15 * time.Second
	uploadPause        = 500 * time.Millisecond
)

// NotUploaded returns the Raft groups that have a state, and that no node has uploaded.
func NotUploaded(rows []Checkpoint) []string {
	uploaded := map[string]bool{}
	for _, r := range rows {
		if r.Index > 0 {
			uploaded[r.RaftGroup] = uploaded[r.RaftGroup] || r.Uploaded > 0
		}
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(uploaded)), func(g string) bool { return uploaded[g] })
}

// AwaitUploads calls ask, which asks all nodes for checkpoints. With upload, it repeats that until each Raft group had a
// leader: during a handover, both nodes may answer as followers. A node's or a row's failure ends the wait.
//
// The rows that ask returns last get the uploads of the earlier calls, because other leaders may be moving by then.
func AwaitUploads(ctx context.Context, upload bool, ask func() (byNode map[int32][]Checkpoint, failed bool)) {
	type replica struct {
		node  int32
		group string
	}
	uploaded := map[replica]Checkpoint{}
	var deadline time.Time
	for {
		byNode, failed := ask()
		var all []Checkpoint
		for node, rows := range byNode {
			for i, r := range rows {
				id := replica{node, r.RaftGroup}
				if r.Uploaded > 0 || r.Error != "" {
					uploaded[id], failed = r, failed || r.Error != ""
				} else if earlier, ok := uploaded[id]; ok {
					rows[i] = earlier
				}
			}
			all = append(all, rows...)
		}

		if deadline.IsZero() { // the first request may take long
			deadline = time.Now().Add(uploadLeaderWithin)
		}
		if !upload || failed || len(NotUploaded(all)) == 0 || time.Now().After(deadline) {
			return
		}
		select {
		case <-time.After(uploadPause):
		case <-ctx.Done():
			return
		}
	}
}
