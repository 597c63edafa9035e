package identity

import (
	"fmt"

	"chronik/internal/base/config"
	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
)

// WrongNodeHint is the advice for ErrWrongNode.
var WrongNodeHint = "node.id or node.data_dir is wrong. Only if the directory has no data of your cluster, as after " +
	"a start with the sample settings, stop the node and " + hint.MoveAside("the files")

func wrongNode(dir string, owner, node ident.NodeID) error {
	return fmt.Errorf("%w: %s is node %d's, this is node %d", ErrWrongNode, dir, owner, node)
}

// CheckOwner returns the error with which a node refuses the data directory of another one. It is also nil if the
// directory cannot be read. A node may run there meanwhile.
func CheckOwner(fsys vfs.FS, cfg *config.Config) *hint.Error {
	c, err := readStoreID(fsys, cfg.Node.DataDir)
	if err != nil || c.Node == cfg.Node.ID {
		return nil
	}
	return &hint.Error{Msg: wrongNode(cfg.Node.DataDir, c.Node, cfg.Node.ID).Error(), Hint: WrongNodeHint}
}

// CheckStored returns an error unless a start would find the identity of the open directory there. It writes nothing.
func (s *DataDir) CheckStored() error {
	s.changing.Lock()
	defer s.changing.Unlock()

	c, err := readStoreID(s.fs, s.dir)
	if err != nil {
		return fmt.Errorf("the data directory has lost its identity: %w", err)
	}
	if c.DirectoryID != s.ID() {
		return fmt.Errorf("%s in %s is that of another data directory", fileName, s.dir)
	}
	return nil
}
