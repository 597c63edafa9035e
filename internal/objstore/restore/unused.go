package restore

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"chronik/internal/base/hint"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/identity"
)

// A node that is started on an empty disk creates files while it waits for its cluster. They have no records and no
// votes, so a restore replaces them.
var (
	// harmless may stay beside the restored files.
	harmless = []string{"LOCK", "lost+found", "ballast", "ballast.checkpoints", "probe.tmp", "local"}
	// ofWaitingNode is in the order of removal. store.id shows that the others are unused, so it is the last.
	ofWaitingNode = []string{"raftlog", "replicas", "object-store.json", "store.id.copy", "store.id"}
)

// checkUnused refuses a directory that holds more than the remains of an attempt, or of a node without a cluster.
func (d *dir) checkUnused() error {
	names, err := vfs.List(d.fs, d.path)
	if err != nil {
		return err
	}
	replicas, err := vfs.List(d.fs, d.join("replicas"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	id, err := d.hold.Identity()
	hasWaited := err == nil && id.State == identity.Blank && id.Cluster == "" && len(replicas) == 0

	for _, name := range names {
		if slices.Contains(harmless, name) || strings.Contains(name, identity.RecoveredSuffix) ||
			(hasWaited && slices.Contains(ofWaitingNode, name)) {
			continue
		}

		content := "it contains " + name
		if id.Cluster != "" {
			content = fmt.Sprintf("it belongs to node %d of cluster %s", id.Node, id.Cluster)
		}
		return &hint.Error{
			Msg: d.path + " is not empty: " + content,
			Hint: "a restore makes a new data directory; if this one is a survivor's, 'chronik cluster recover " +
				"--dry-run' says what it contains",
		}
	}
	return nil
}

// clearWaitingNode removes the files that checkUnused has accepted. Call it after BeginRestore: from the removal of
// store.id on, no node starts in the directory.
func (d *dir) clearWaitingNode() error {
	for _, name := range ofWaitingNode {
		there, err := d.exists(d.join(name))
		if there {
			err = errors.Join(d.fs.RemoveAll(d.join(name)), vfs.SyncDir(d.fs, d.path))
		}
		if err != nil {
			return err
		}
	}
	return nil
}
