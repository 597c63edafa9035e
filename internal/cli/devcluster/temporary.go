package devcluster

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"chronik/internal/base/hint"
)

// Temporary is a cluster on free ports for one run of tests, of a benchmark or of the demo. It leaves no process and no
// file behind, at whatever moment this process is killed, because of this order:
//
//  1. The guard process starts. It knows the name of the directory.
//  2. The directory is made.
//  3. The process of a node starts, and waits (AwaitRelease).
//  4. dev.json names the node, so the guard can find it.
//  5. The node is released. Without that, it ends by itself and has written nothing.
type Temporary struct {
	*Cluster
	// Keep makes Stop leave the directory in place.
	Keep  bool
	Guard *Guard
	lock  io.Closer
	ports reservations
}

// TempDir returns the path of a directory in parent that does not exist yet.
func TempDir(parent, prefix string) string { return filepath.Join(parent, prefix+"-"+rand.Text()[:10]) }

// NewTemporary reserves the ports and makes the directory o.Dir. It starts no node. The cluster has three nodes if
// o.Nodes is 0, and o.BasePort is ignored. With keep the directory may exist, without a cluster, and it is never
// removed.
func NewTemporary(o Options, keep bool) (*Temporary, error) {
	o.Nodes = cmp.Or(o.Nodes, 3)
	t := &Temporary{Keep: keep}
	reserved, err := t.ports.forNodes(o.Nodes)
	if err == nil {
		t.Cluster, err = describe(o, func(id int) ports { return reserved[id-1] })
	}
	switch {
	case err != nil:
	case keep:
		err = t.openKept()
	default:
		err = t.openNew()
	}
	if err != nil {
		t.ports.release()
		return nil, err
	}
	return t, nil
}

func (t *Temporary) openNew() (err error) {
	if t.Guard, err = t.StartGuard(true); err != nil {
		return err
	}
	if err = os.Mkdir(t.dir, 0o700); err != nil {
		t.Guard.tell(keepFiles) // the directory may be that of another program
	} else {
		t.lock, err = Lock(t.dir)
	}
	if err != nil {
		t.Guard.Close()
	}
	return err
}

// openKept takes the lock first, because the guard would kill the nodes of another cluster that runs in the directory.
func (t *Temporary) openKept() (err error) {
	if err := os.MkdirAll(t.dir, 0o755); err != nil {
		return err
	}
	if t.lock, err = Lock(t.dir); err != nil {
		return err
	}
	if _, err = os.Stat(t.File()); err == nil { // its nodes would dial their old ports, which others may have now
		err = hint.With(fmt.Errorf("%s has the data of an earlier cluster", t.dir),
			"a cluster on free ports begins empty: choose another --data-dir")
	} else if err = t.UnmarkEphemeral(); err == nil {
		t.Guard, err = t.StartGuard(false)
	}
	if err != nil {
		_ = t.lock.Close()
	}
	return err
}

// StartTemporary makes a Temporary, starts its nodes, and waits until they are ready.
func StartTemporary(ctx context.Context, o Options, keep bool) (*Temporary, error) {
	t, err := NewTemporary(o, keep)
	if err != nil {
		return nil, err
	}
	if err = t.StartAll(); err == nil {
		err = t.WaitReady(ctx, io.Discard, time.Minute)
	}
	if err != nil {
		return nil, errors.Join(err, t.Stop())
	}
	return t, nil
}

// CheckDisk returns an error if the nodes refuse records because their disk is full. Such nodes count as ready.
func (t *Temporary) CheckDisk(ctx context.Context) error {
	page, _ := t.Nodes[0].Get(ctx, "/readyz") // after an error, it has no such warning
	if strings.Contains(string(page), "warning: the disk is full") {
		return fmt.Errorf("the disk of %s is full, so the nodes refuse records", filepath.Dir(t.dir))
	}
	return nil
}

// Stop kills the nodes and removes the directory.
func (t *Temporary) Stop() error {
	defer t.ports.release()
	defer t.Guard.dismiss()
	if t.Keep {
		t.Guard.tell(keepFiles)
	}
	_ = t.lock.Close() // from now on, Restart refuses
	t.KillAll()        // also if dev.json is gone
	return cleanUp(t.dir, !t.Keep)
}
