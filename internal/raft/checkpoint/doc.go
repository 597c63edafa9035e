// Package checkpoint reads and writes the checkpoint of a replica: its durable state at one index of its Raft log, in
// files on the node's own disk. Package snapshot carries checkpoints to other nodes.
//
// # Files
//
// A replica has a directory, base, with one directory for each generation of its state (correctness rules 12 and 13):
//
//	base/g7/checkpoint        the state at index S: header, file list, blob
//	base/g7/checkpoint.copy   the same bytes, in case that file is corrupt
//	base/g7/<data files>      the files of the state machine; they only grow
//	base/g8.staging/          a snapshot that is not complete yet; *.part files inside
//	base/g8/                  complete, verified and durable; it becomes the live generation
//	                          when the raftlog's Install record names generation 8
//
// A ReplicaDir is such a base, and a Root has those of a node. A replica has no base until it needs a file.
//
// format.go shows the bytes of the checkpoint file. The state machine writes the blob, and its meaning is opaque here.
// The data files stay where they are: the checkpoint lists their names and lengths. Bytes after a listed length are
// remains of a crash.
//
// # Taking a checkpoint
//
// The owner of the replica, package raftgroup, does this on a background goroutine:
//
//	capture.Sync()       // the data files are durable
//	info, err := checkpoint.Write(fs, checkpoint.GenDir(base, 7), checkpoint.Checkpoint{
//		Group: g, Point: p, Files: files, CreatedAt: now}, checkpoint.Zstd, capture.WriteTo)
//	capture.Published()  // data files that only the old checkpoint lists may go
//
// # Opening a replica
//
//	checkpoint.RemoveOthers(fs, base, generation)  // the generation that the raftlog names
//	ck, blob, err := checkpoint.Read(fs, checkpoint.GenDir(base, generation))
//	errors.Is(err, checkpoint.ErrNoCheckpoint)     // a new replica, which starts empty
//
// # Why a crash loses nothing
//
// Write goes through these steps: write checkpoint.tmp, sync it, rename it to checkpoint, sync the directory.
//
//   - A crash before the rename is durable leaves the old file. Its data files are still there, because rule 12 unlinks
//     them only after Write has returned.
//   - A crash after that leaves the new file. Its data files were durable before Write began.
//
// A generation directory gets its final name only when it is complete and durable (package snapshot). Until the raftlog
// names it, the old generation is the live one. RemoveOthers removes the other generations. It can be repeated after a
// crash, and it removes nothing unless the generation to keep is readable.
//
// # Why a directory for each generation
//
// Installing a snapshot replaces many files. In place, every step would add a state in which a crash may leave the
// disk. With a complete directory beside the old one, there are two states, and one record in the raftlog, in the same
// frame as the HardState, decides between them. Equal files are hard links, and so is one that has grown. Bytes that
// differ need their space twice
// until the new generation is live, so package snapshot reserves it first. On a file system without hard links, that is
// the space of all files.
//
// # Memory
//
// A blob is streamed when it is written. Reading one allocates in proportion to the bytes that were really decoded,
// because a corrupt file may declare any length.
//
// # Non-goals
//
// Package raftgroup decides when to take a checkpoint and how much of the log stays.
package checkpoint
