package crash

import (
	"math/rand/v2"
	"path"
	"sync"

	"chronik/internal/base/vfs"
)

// unlinked are the names that were removed from a directory since its last sync. MemFS's
// clone restores all of them, so a test would never see a removal that comes too early.
type unlinked struct {
	mu    sync.Mutex
	names map[string]string // each removed name, with its new name after a rename; "": removed
}

// gone records that a change removed name, unless the change failed with err, which it returns.
func (u *unlinked) gone(name, renamedTo string, err error) error {
	if err != nil {
		return err
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.names == nil {
		u.names = map[string]string{}
	}
	if renamedTo != "" {
		renamedTo = path.Clean(renamedTo)
	}
	u.names[path.Clean(name)] = renamedTo
	return nil
}

// back records that a name exists again.
func (u *unlinked) back(name string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.names, path.Clean(name))
}

// settle records a sync of dir.
func (u *unlinked) settle(dir string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for name := range u.names {
		if path.Dir(name) == path.Clean(dir) {
			delete(u.names, name)
		}
	}
}

// strike removes percent of the names from a clone. A rename is one change: the old
// name is removed only if the new one exists.
func (u *unlinked) strike(mem *vfs.MemFS, percent int, rng *rand.Rand) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for name, to := range u.names {
		if rng.IntN(100) >= percent {
			continue
		}
		if _, err := mem.Stat(name); err != nil {
			continue
		}
		if to != "" {
			if _, err := mem.Stat(to); err != nil {
				continue
			}
		}
		if err := mem.RemoveAll(name); err != nil {
			panic(err)
		}
		if err := vfs.SyncDir(mem, path.Dir(name)); err != nil {
			panic(err)
		}
	}
}
