// Package salvage makes a group of one replica from the remains of it on a stopped node's disk, when the group's
// majority is lost. It works offline, and knows neither topics nor metadata.
//
//	Survey   lists the remains of each replica on the disk; it writes nothing
//	Load     copies a replica's checkpoint into a new directory and applies all entries of its log
//	Save     writes a checkpoint there, for a replica with another id that is the group's only member
//	Seed     writes the creation and install records of the new replicas into a new raftlog
//
// A running node uses Survey and Load, too, for the records of replicas that apply no more entries (package repair).
//
// # Why all entries of the log are applied
//
// A follower learns of a commit after the leader does. So an entry that this disk does not know as committed may have
// been acknowledged. Applying every entry keeps all acknowledged records that this disk has; a record whose outcome was
// unknown to its client may appear too.
//
// # Where the new group begins
//
// It begins one index behind the last applied entry, in a term far above the last one that this disk knows (Terms). The
// lost replicas may have had later terms, which clients may have seen as leader epochs.
package salvage
