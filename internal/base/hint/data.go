package hint

// This file has all advice to give up the files of a node. An operator follows a hint literally, so the advice depends
// on what is known about another copy. TestNoHintDestroysData in test/suites/repo refuses such advice elsewhere.

const rebuildSection = "docs/operate/runbooks.md#a-node-cannot-open-its-data"

// KeepData is the advice after an error that does not prove corruption or loss. The data in dir is probably intact.
func KeepData(dir string) string {
	return "keep " + dir + ", which is probably intact; fix the cause, and start the node again"
}

// Rebuild is the advice for a node that has found its data directory corrupt or incomplete. Use it for no other cause.
// Such a node has not started, so it cannot know whether its peers have all its data.
func Rebuild(dir string, hasPeers bool) string {
	if !hasPeers {
		return "keep " + dir + ": cluster.peers names no other node, so this may be the only copy of the data. " +
			"To recover it, see " + rebuildSection
	}
	return "first ask the other nodes whether they have all data, with 'chronik cluster may-stop NODE --destroy'. " +
		"Only if it agrees, " + MoveAside("the contents of "+dir) + " and start the node, which rebuilds its replicas. " +
		"If they have no majority, keep all directories: 'chronik cluster recover' needs only one. See " + rebuildSection
}

// MoveAside is a step of an advice for files that are in the way, and of which no copy is known.
func MoveAside(files string) string { return "move " + files + " aside (delete nothing)" }

// Drained is the advice for files of a node whose replicas the cluster has moved to other nodes.
func Drained(files string) string { return files + " may be deleted" }
