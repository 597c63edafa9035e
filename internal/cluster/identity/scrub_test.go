package identity

import (
	"bytes"
	"path"
	"syscall"
	"testing"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
)

func TestScrubRestoresRemovedAndReplacedFiles(t *testing.T) {
	m := newMachine(t, "/mnt/a")
	owner := path.Join(m.log, ownerName)
	old := testkit.Must(vfs.ReadFile(m, owner, maxFile))
	s := testkit.Must(OpenDataDir(m, "/data", "/mnt/a", 1))
	want := testkit.Must(vfs.ReadFile(m, owner, maxFile))

	for _, name := range []string{"/data/store.id", "/data/store.id.copy", owner, owner + copySuffix} {
		for _, fault := range []func() error{
			func() error { return m.Remove(name) },
			func() error { return vfs.WriteFileSync(m, name, old) },
		} {
			testkit.NoErr(t, testkit.Must(s.Scrub()))
			testkit.NoErr(t, fault())
			if testkit.Must(s.Scrub()) == nil || !bytes.Equal(testkit.Must(vfs.ReadFile(m, name, maxFile)), want) {
				t.Errorf("%s is not restored", name)
			}
		}
	}
	testkit.NoErr(t, s.Close())
}

func TestRecoveryWithAnUnreadableIdentity(t *testing.T) {
	m := newMachine(t, "")
	h := testkit.Must(Hold(testkit.Watch(m, func(op testkit.Op) error {
		if op.Kind == testkit.OpReadAt && op.Path == "/data/store.id" {
			return syscall.EIO
		}
		return nil
	}), "/data"))
	old := testkit.Must(h.Identity())

	testkit.NoErr(t, h.Announce(1, ident.NewDirectoryID(), "new"))
	testkit.NoErr(t, h.Adopt())
	testkit.Must(readOne(m, "/data/store.id"+BeforeSuffix+old.DirectoryID.String()))
	testkit.NoErr(t, h.Close())
}

func TestUnreadableIdentityWithoutACopyIsCorrupt(t *testing.T) {
	_, err := OpenDataDir(testkit.Watch(newMachine(t, ""), func(op testkit.Op) error {
		if op.Kind == testkit.OpReadAt {
			return syscall.EIO
		}
		return nil
	}), "/data", "", 1)
	testkit.WantErr(t, err, ErrCorrupt)
}
