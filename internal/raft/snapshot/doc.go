// Package snapshot carries snapshots: checkpoints on their way to another replica. Backups use its manifests and
// chunks, too. A [Server] hands out the bytes of pinned checkpoints. A [Receiver] fetches the bytes that its node lacks
// and puts them together in a generation directory. Package fetch decides when it runs, and from where the bytes come.
// This package knows neither Raft nor the network: indexes come in as numbers, and a [Source] carries the requests.
//
// # Steps of a transfer
//
// Raft asks the leader for a snapshot. The leader pins its checkpoint and sends an offer:
//
//	pin, err := server.Pin(group, replica, checkpoint.GenDir(base, 7), toNode)
//	offer := pin.Offer(myNode)
//	offer.Peers = caughtUp                             // nodes that have the same bytes
//	msg := offer.Append(nil)                           // travels to the follower
//	server.Handle(ctx, method, req)                    // every call whose method begins with "snapshot."
//	server.Sent(method, reply)                         // optional: the reply is written
//	server.Live(group)                                 // the log after these indexes must stay
//	server.Holds(file)                                 // this data file must stay
//	server.Unpin(pin.ID)                               // the transfer is over, well or not
//	server.OnCorruption(report)                            // receives corrupt files of pinned checkpoints
//	server.SetApplied(read)                            // reads the bytes when this node is a peer
//
// The follower fetches it on a goroutine of its own:
//
//	offer, err := snapshot.DecodeOffer(msg)
//	staged, err := receiver.Fetch(ctx, offer, snapshot.FetchOptions{
//		Base: base, Live: 7, Next: 8, Donors: donors, Reserve: reserve, Priority: fetch.PriorityVoter}, source)
//	stop := receiver.KeepPin(ctx, offer, source)       // while the follower looks at the result
//	ck, blob, err := checkpoint.Read(fs, staged.Dir)   // staged.Dir is base/g8
//	stop()
//	// step MsgSnap; one raftlog Install record with generation 8; open it; then
//	receiver.Done(ctx, offer, source)                  // the source drops its pin
//	checkpoint.RemoveOlder(fs, base, 8)                // generation 9 may be complete by now
//
// A Fetch that failed or was cancelled keeps its staging directory. The next Fetch into the same Base and Next
// continues from it, even if the new offer is another one. Cancel the running Fetch and wait for it before you start
// another (ErrBusy). If Raft did not want the snapshot, or the replica caught up through the log,
// receiver.Discard(group, base, live) removes the staging directory.
//
// # Two ways to know the bytes
//
// With FetchOptions.Plan, the receiver reads the state first, and its owner builds the data files (plan.go). The owner
// knows which bytes it has, and checks those that it fetches. So nobody hashes, and nobody reads the rest (decision
// 61). Partitions come this way.
//
// Without a plan, the receiver compares hashes (stage.go). Then any directory can be a donor, and no byte is trusted
// without a check, but both sides read all that they compare. That is for restored disks, corrupt replicas, and states
// without data files. The next sections describe it.
//
// # Ownership
//
// The Server owns pins. A pin keeps its checkpoint open, so the rename of a newer one does not disturb it. It opens a
// data file for each request, and the file's owner does not delete it while Holds is true.
// The Receiver owns base/g<Next>.staging from the start of a Fetch to its return. A file in staging is either *.part,
// and only this package writes it, or it is complete under its own name. A complete file is never written again,
// because it may be a hard link into the live generation.
//
// # Why a crash leaves the old state or the new
//
// Order of the durable steps: each file is synced, read back and renamed to its own name; the staging directory is
// synced; it is renamed to g<Next>; base is synced. Only then does the raftlog get a record that refers to g<Next>, so
// before it the old generation is live.
//
//   - Reading back compares the bytes that this Fetch checked and then wrote with their CRC-32C of that time. All other
//     bytes are hashed. Local files that are reused are hashed after their sync (correctness rule 13).
//   - A later Fetch hashes the bytes in staging again, and keeps those that match the manifest, which may be a new one.
//     There is no journal that could disagree with the bytes.
//   - The kernel begins to write each chunk at once, and part files are synced every 32 MiB. So a power loss costs at
//     most that much of each unfinished file. A killed process costs the chunks under way.
//   - A sync that failed is never repeated, because its pages may count as written afterwards. A local file whose sync
//     failed gets a mark (NAME.unsynced) and is copied instead of linked from then on; so is the whole generation of an
//     owner whose sync failed (MarkUnsynced). A part file is removed. A staging directory whose sync failed is not used
//     again. The mark need not be durable (unsynced.go).
//
// # Sources of the bytes
//
// Only the leader defines the snapshot. It lists names and sizes at once, and computes hashes when they are asked for.
// So the receiver fetches the first chunks while the leader hashes the next (listing.go).
//
// The bytes come from any copy: the newest backup, the peers of the offer, or the leader. All replicas cut their
// segments at the same records, so a peer sends the bytes that it has applied, without a pin (applied.go). Only the
// checkpoint must come from the leader, because each replica writes its own.
//
// A peer is busy if it leads another large transfer to this node, as when a whole node returns. It also counts as busy
// for the few bytes that give a replica its vote, because only the leader sends those ahead of its clients.
//
// # Bytes that are fetched
//
// A file that is on this node is linked, and a chunk that is here is copied. If a local file, or the part of it that
// its checkpoint lists, ends inside a chunk, then the beginning of that chunk may be here too. The source hashes
// prefixes of the chunk, at most 8 a request. The longest prefix that matches is copied, and the rest is fetched. The
// manifest's hash of the chunk checks the two together before anything is written. If the source does not answer, the
// whole chunk is fetched. So a file that only grew costs its growth and a few hundred bytes.
//
// Segments roll at the same offsets on every replica, so equal content has equal names. On two cores, SHA-256 and
// memory copies cost more than the disk. So files move while later ones are hashed, and written bytes are read back by
// CRC-32C. If the source dies before it has sent all hashes, the receiver needs a new offer, but keeps its chunks.
//
// # Batches
//
// A small snapshot costs calls and syncs, and hardly any bytes. So a leader's node may send many of them in a Batch
// (batch.go), from memory, without a checkpoint on its own disk and without a pin. The first call asks which bytes the
// receiver has. The second one brings the rest, with the SHA-256 of each whole file. The receiver copies its own bytes
// instead of linking them. It takes each durable step for all snapshots together (batch_stage.go):
//
//  1. It checks each file by its hash, and writes it under its own name into a new staging directory.
//  2. It syncs the files and the staging directories, many at a time.
//  3. It renames the staging directories.
//  4. It syncs the replicas' directories, many at a time. The caller then reads the states back.
//
// A crash may leave an incomplete file under its own name in staging. A later Fetch hashes it like any other.
//
// A batch has no retries and reports no corruption. A snapshot that it did not bring is offered and fetched, whatever the
// reason was.
//
// One syncfs would cost less processor time. But it waits for all dirty pages of the file system, also those of other
// programs. It does not tell which file has failed, and before Linux 5.8 it reports no failed write at all.
//
// # Prepared files
//
// An output of compaction is on a majority of the nodes before a checkpoint names it (prepared.go). The leader asks
// each follower to have the file (AskPrepare), and the follower fetches it with FetchFile. This uses the same steps as
// a Fetch, but no pin and no manifest: the request has the hashes.
//
// # Plans
//
// The receiver tells the source how much a Plan lacks, and the transfer keeps only the slots for that. A Plan may omit
// files, which are backfilled later (decision 58). Their list is durable in the staging directory before its rename.
//
// # Rates
//
// Each reply waits for its turn as background work (ServerOptions.Work), and for the configured rates. Under a limit,
// replies are short instead of late. So the receiver sees progress even at the lowest rate.
//
// # Memory
//
// A transfer holds 1 MiB twice for each call in flight (Parallel, 4), one hashing buffer, the list of files, and the
// hashes of the next few. The source holds the replies in flight, and 64 KiB for each prefix request. The memory of a
// reply is used again when the transport reports that it is sent (Server.Sent). A batch has about BatchBytes. Its
// sender holds them twice, and its receiver once.
//
// # Cost of a pin
//
// A pin keeps its files, at most MaxPins and MaxPinnedFiles, and the log after its snapshot. It ends by Unpin, by an
// install, by the receiver's Done, or after PinExpiry without a renewal. Reads extend it, too, unless they are slower
// than minBytesPerSecond, or exceed twice the snapshot. So a snapshot that its receiver no longer needs may keep the
// log for two minutes.
// raftlog.max_bytes limits the log that all pins keep: under its pressure the owner trims the log in spite of them.
//
// # Non-goals
//
// Package raftgroup decides when to offer a snapshot, and owns votes, membership and the install record. The state
// machine gives a blob its meaning. Bytes that are corrupt at the source are sent as they are, unless a CheckFunc
// refuses them. Readers of the state check the records.
package snapshot
