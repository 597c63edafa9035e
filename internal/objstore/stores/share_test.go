package stores_test

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/stores"
)

// writerDir is the variable with the store of TestHelperWriter.
const writerDir = "CHRONIK_TEST_WRITER_DIR"

// TestHelperWriter is the other process of TestDifferentUsers: a node under systemd, with another user id.
func TestHelperWriter(t *testing.T) {
	dir := os.Getenv(writerDir)
	if dir == "" {
		t.Skip("TestDifferentUsers runs it")
	}
	syscall.Umask(0o077)
	b := open(t, "file://"+dir, stores.Options{})
	name := "c/nodes/" + os.Getenv("CHRONIK_TEST_WRITER_NAME")
	if err := errors.Join(b.Create(t.Context()), b.Put(t.Context(), name, []byte("x")),
		b.Put(t.Context(), "c/common", []byte(name))); err != nil {
		t.Fatal(err)
	}
	err := b.List(t.Context(), "", func(o bucket.Object) error {
		_, err := b.ReadAt(t.Context(), o.Name, make([]byte, 10), 0)
		return errors.Join(err, b.Delete(t.Context(), o.Name), b.PutIfAbsent(t.Context(), o.Name, []byte("y")))
	})
	if err != nil {
		t.Fatal(err)
	}
}

// TestDifferentUsers: nodes with different user ids use one store, if its directory or the one above it is writable for
// all of them. Other users get no access.
func TestDifferentUsers(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root to run processes of other users")
	}
	exe, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	const group = 47100
	top, err := os.MkdirTemp("", "chronik-users-") //nolint:usetesting // other users may have no access to t.TempDir
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(top) })
	program := filepath.Join(top, "test")
	for _, err := range []error{
		os.Chmod(top, 0o755), exec.Command("cp", exe, program).Run(), os.Chmod(program, 0o755),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, test := range []struct {
		name string
		mode os.FileMode
		dir  string
		most fs.FileMode
	}{
		{"group", 0o770 | os.ModeSetgid, "", 0o770},
		{"group above", 0o770 | os.ModeSetgid, "store", 0o770},
		{"all", 0o777, "", 0o777},
		{"all above", 0o777, "store", 0o777},
	} {
		t.Run(test.name, func(t *testing.T) {
			mount := filepath.Join(top, test.name)
			if err := errors.Join(os.Mkdir(mount, 0o700), os.Chown(mount, 0, group),
				os.Chmod(mount, test.mode)); err != nil {
				t.Fatal(err)
			}
			dir := filepath.Join(mount, test.dir)
			for i, name := range []string{"1", "2", "1"} {
				id := uint32(47001 + i%2)
				cmd := exec.Command(program, "-test.run=^TestHelperWriter$", "-test.count=1")
				cmd.Dir = top
				cmd.Env = []string{writerDir + "=" + dir, "CHRONIK_TEST_WRITER_NAME=" + name}
				cmd.SysProcAttr = &syscall.SysProcAttr{
					Credential: &syscall.Credential{Uid: id, Gid: id, Groups: []uint32{group}},
				}
				if out, err := cmd.CombinedOutput(); err != nil {
					t.Fatalf("user %d: %v: %s", id, err, out)
				}
			}
			err := filepath.WalkDir(mount, func(name string, e fs.DirEntry, err error) error {
				if err != nil {
					return err
				}
				if st, err := e.Info(); err != nil || st.Mode().Perm()&^test.most != 0 {
					t.Errorf("%s has the mode %v, %v", name, st.Mode(), err)
				}
				return nil
			})
			if err != nil {
				t.Error(err)
			}
		})
	}
}

// TestModesOfStore: new objects, and the folder of an earlier release, are open only to those who share the root.
func TestModesOfStore(t *testing.T) {
	for root, want := range map[os.FileMode]struct{ dir, file, oldFolder os.FileMode }{
		0o755:                 {0o700, 0o600, 0o700},
		0o777 | os.ModeSticky: {0o700, 0o600, 0o700},
		0o750 | os.ModeSetgid: {0o750, 0o640, 0o750},
		0o775:                 {0o770, 0o660, 0o750},
		0o777:                 {0o777, 0o666, 0o755},
	} {
		dir := t.TempDir()
		if err := errors.Join(os.MkdirAll(dir+"/old/groups", 0o700), os.Mkdir(dir+"/foreign", 0o700),
			os.Chmod(dir+"/old", 0o755), os.Chmod(dir+"/foreign", 0o755), os.Chmod(dir, root),
			open(t, "file://"+dir, stores.Options{}).Put(t.Context(), "new/groups/a", []byte("x"))); err != nil {
			t.Fatal(err)
		}
		for name, want := range map[string]os.FileMode{
			"": root.Perm(), "foreign": 0o755, "old": want.oldFolder, "new/groups": want.dir, "new/groups/a": want.file,
		} {
			st, err := os.Stat(filepath.Join(dir, name))
			if err != nil {
				t.Fatal(err)
			}
			if st.Mode().Perm() != want {
				t.Errorf("below a root of the mode %v, %q has %v, want %v", root, name, st.Mode(), want)
			}
		}
	}
}
