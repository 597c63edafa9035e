// Package layout has the names and formats of the objects in an object store. It uploads the new bytes of a group's
// state, lists, verifies and downloads backups, and removes whole folders. Reading needs no running cluster.
//
// Package scheduler decides when a group is uploaded, and has the rules D, H and P. Package cleaner decides which
// backups go, and has the rules W.
//
// # Names in the object store
//
// Each history of a cluster has a folder (histories.go). Below it (docs/internals/formats/objstore.md has the bytes):
//
//	topics/<topic id>                                        the name and settings of a topic
//	nodes/<node id>                                          the mark of a node
//	fence/…                                                  fencing tokens, and the last knock (tokens.go)
//	store                                                    the id of the store (storeid.go)
//	moments/<moment>-<node>-…                                a node's note of a recovery point (recoverypoints_note.go)
//	requested/<time>                                         the note of the last backup on request
//	removing/…                                               unfinished removals by an operator (removal.go)
//	deleted/…                                                the dates of deleted groups (deleted.go)
//	groups/<group id>/manifests/<index>-<leader term>-<hash> the contents of a backup
//	groups/<group id>/objects/<SHA-256>                      bytes of backups, about 16 MiB at most
//	groups/<group id>/segments/<folder>/…                    a remote segment (tier.go)
//	groups/<group id>/terms/<leader term>                    the claim of a leader
//	groups/<group id>/drafts/<leader term>                   the progress of an interrupted upload
//	groups/<group id>/deletion                               the end of a deleted topic (deletion.go)
//	groups/<group id>/damaged/<SHA-256>                      the corruption mark of an object (recoverypoints_losses.go)
//	groups/<group id>/waste/<hash>                           a waste list
//
// A manifest lists the files of the backup as the manifest of package snapshot does, with a SHA-256 for every 1 MiB
// chunk. For each file it also has the extents of objects that make it up, in order. A large manifest has its older
// files in pages, which are objects, too (pages.go).
//
// # Uploads
//
//	once in a term:  claim → list → read the newest manifest and the draft
//	each time:       capture → confirm → objects → manifest
//
// Before the manifest exists, no backup refers to the new objects. So an upload may be interrupted anywhere.
//
// The leader remembers the newest manifest, its base. Data files only grow, and all replicas have the same bytes. So an
// upload refers to the base's chunks without reading them. If the last chunk of a file has grown, its beginning is
// compared with the base's hash and only the rest is sent. A chunk that would have more than 16 extents is sent as a
// whole, so that reading stays cheap. An object has up to 16 MiB of one data file, and perhaps the checkpoint. A new
// leader compares the last chunk of the newest files at once, until 8 were equal, and that of each file whose size has
// changed. The other files and chunks follow little by little, 8 with each upload. This only finds corruption. That the
// base is of the leader's own history is the concern of package fence.
//
// An upload that outlasts its capture stores a draft. The next upload, also that of the next leader, refers to the
// draft's chunks like to those of the base. So the first upload of a large partition ends in spite of P8. A leader
// that steps down also stores a draft, for which its successor looks during its first minute.
//
// An upload does not notice lost objects. So a leader lists again for an upload on request, when an audit or a pass
// finds the newest backup incomplete, and when its node's mark has disappeared. Then it sends the lost chunks again.
// An object in an archive class counts as lost.
//
// An upload takes at most half the grace time, so it ends before a successor removes its base's objects. If a process
// stops for hours within one call, a backup may still lack an object. Readers report that and use the backup before it,
// and the next pass has it repaired.
//
// # Memory
//
// A leader holds the base: 32 bytes for each MiB of the group. An upload also holds one object, one chunk, the
// checkpoint and the new manifest. Reading holds one chunk for each of 4 workers, and the manifest.
//
// # Non-goals
//
// An object stays whole as long as its file is needed; nothing is repacked. The state machine gives the blob of a
// checkpoint its meaning. No node waits for another one at a recovery point, and no transaction is paused.
package layout
