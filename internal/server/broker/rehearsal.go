package broker

import (
	"cmp"
	"fmt"
	"io/fs"
	"os"

	"chronik/internal/base/config"
	"chronik/internal/cluster/peers"
	"chronik/internal/server/auth"
	"chronik/internal/server/rehearsal"
)

// addRehearsal tries the node's next start while it runs.
func addRehearsal(n *node, self peers.Self, store *storage, nw *network, clients *auth.Clients) *rehearsal.Rehearser {
	opened := openedDirs{store: store}
	if n.process.opt.Reload != nil {
		opened.data, _ = store.fs.Stat(n.cfg.Node.DataDir) // after an error, no directory is the same
		opened.log, _ = store.fs.Stat(store.logParent())
	}

	r := rehearsal.New(rehearsal.Options{
		Self: self, Config: n.cfg, Reload: n.process.opt.Reload, CheckData: opened.check, Serving: n.serving.Load,
		HasKeys: func() bool { return clients.CheckKeys() == nil }, Listen: n.process.opt.Net.listen,
		Transport: nw.transport,
	})
	n.health.AddCheck(r.Problems)
	n.Go(r.Run)
	return r
}

// openedDirs are the directories that the running node has opened. A setting, a link or a mount may lead elsewhere now.
type openedDirs struct {
	store     *storage
	data, log fs.FileInfo
}

func (d openedDirs) check(next *config.Config) error {
	if err := d.compare("node.data_dir", next.Node.DataDir, d.data); err != nil {
		return err
	}
	if err := d.compare("raftlog.dir", cmp.Or(next.Raftlog.Dir, next.Node.DataDir), d.log); err != nil {
		return err
	}
	return d.store.dataDir.CheckStored()
}

func (d openedDirs) compare(setting, dir string, opened fs.FileInfo) error {
	now, err := d.store.fs.Stat(dir)
	if err != nil {
		return fmt.Errorf("%s: %w", setting, err)
	}
	if !os.SameFile(now, opened) {
		return fmt.Errorf("%s leads to %s, which is not the directory that the node uses", setting, dir)
	}
	return nil
}
