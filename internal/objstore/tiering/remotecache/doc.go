// Package remotecache reads the segments that are only in the object store. A node has one Cache, and each of its
// partitions a Stream, which is the segment.Store of its log. The rules S24 to S27 and S30 are stated in package
// partition. A second Cache reads the missing segments of incomplete leaders from other replicas.
//
//	stream.go    the calls of a partition
//	lend.go      lends the bytes of a piece to a response
//	readers.go   finds the reader of a call, and reads ahead for it
//	room.go      decides which readers have pieces in the cache
//	fetch.go     fetches pieces and indexes
//	failures.go  pauses after failed fetches; lost and corrupt objects
//
// # Readers and pieces
//
// A piece is the bytes of a segment up to the next multiple of 4 MiB. A call does not name its client. So a call that
// begins within the bytes of an answered call continues that reader, and any other call makes a new one. Readers at the
// same place share their pieces. A piece goes when its last reader has passed it.
//
// A call for missing bytes returns segment.ErrFetching at once (rule S24). The fetch belongs to the reader, not to the
// call (rule S25). When it ends, the Stream wakes the partition's watchers, and they repeat the call.
//
// A new reader gets one piece ahead. The number doubles with each piece that it enters, up to 8, also across segments.
// Pieces ahead only take free room, up to about an equal share of the cache for each reader.
//
// # Room (rule S26)
//
//  1. A reader gets all pieces of a call at once, or it waits in line, first come, first served.
//  2. A reader in line holds no piece. So no reader waits for room that a waiting reader has.
//  3. The first in line may exceed the size of the cache if all other pieces are on loan. So any batch can be read.
//  4. A reader loses its pieces to the line only if it has not asked for 5 s, has stayed in one piece for 5 s, or has
//     read all that it has. So each fetch answers at least one call of a reader that goes on asking.
//
// While the room is not needed, a reader keeps its pieces for two minutes, because a consumer may work that long on the
// records of one fetch.
//
// A response may borrow bytes of a piece, which then stays until the response is written. Pieces on loan take at most a
// quarter of the cache. Beyond that, calls get copies.
//
// Indexes use the same room. An index stays for at least 5 s after its last use, because one read with read_committed
// may need many. Only these indexes and the case 3 can exceed the size of the cache.
//
// Searches and digests wait for their bytes. They read past the cache, so that they leave no pieces behind.
//
// # Failures (rule S27)
//
// A failed piece frees its room. The next call after a pause fetches it again, and the pauses grow. Calls get
// segment.ErrFetching for the first 30 s, and the error after that. For a lost or corrupt object they get it at once.
//
// # Locks
//
// Cache.mu guards all readers, pieces, indexes and failures. It is not held during a request, during the copy of a
// piece's bytes, or during a call of an option or of wake.
//
// # Crash argument
//
// The package writes nothing.
package remotecache
