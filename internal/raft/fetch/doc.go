// Package fetch brings a replica the bytes that it lacks. A node has one [Fetcher]. Each snapshot, backfill, output of
// compaction and repair is a [Job] of it.
//
// All replicas of a group have the same bytes at the same place of the same file, and so have its backups. Each of them
// is a [Copy]. So a job asks for a [Range] of a file, and any copy may answer:
//
//	job := fetcher.Begin(fetch.Spec{Cause: fetch.Backfill, Group: group, Dir: dir})
//	defer job.End()
//	job.AddPeer(fetch.Peer{Node: 2, Read: read})
//	for c := range job.Copies(ctx) {           // the best first
//		b, err := c.Read(ctx, r, buf)          // bytes, ErrAbsent, or an unknown result
//		if err == nil && !isIntact(b) {        // the caller knows how to check them
//			c.Blame(why)
//		}
//	}
//
// # Who decides what
//
// The caller knows which ranges are missing, checks the bytes, and writes them. It also repeats a job that has failed.
// The package decides the rest, for all causes alike:
//
//	queue.go     which job runs next                             no I/O
//	standing.go  which copy is asked first, and what it has said  no I/O
//	copy.go      reads from a copy, under the node's throttle
//	space.go     reserves the disk space of a job
//
// It knows neither the network nor the object store nor the format of a file. Those come in as functions.
//
// # Invariants
//
//  1. One history. After disks were put back, a backup can have intact batches with the right offsets, but other
//     records. So a backup comes before the replicas only with the bytes that one of them confirms ([Backup]).
//  2. A copy has three answers: bytes, absent, or unknown. A range is lost only if each copy says absent (rule V11).
//     A copy that has once failed stays among those that may have it.
//  3. Blame needs proof. Only the caller's check can say that bytes are wrong. A short or failed read never does.
//  4. No failure excludes a copy for good, because it may be the last one. It comes later, or rests for a while.
//  5. Open files and memory follow the requests in flight. A job holds Options.Parallel chunks for each of its streams,
//     and the queue bounds the jobs.
package fetch
