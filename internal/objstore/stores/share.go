package stores

import (
	"os"
	"path"

	"chronik/internal/base/vfs"
)

// makeDir makes a directory and its missing parents.
func (d *directory) makeDir(name string) error {
	name = path.Clean(name)
	if _, err := d.fs.Stat(name); err == nil {
		return nil
	}
	if above := path.Dir(name); above != name {
		if err := d.makeDir(above); err != nil {
			return err
		}
	}
	if err := vfs.MkdirAllSync(d.fs, name); err != nil {
		return err
	}
	d.share(name)
	return nil
}

// sharedBits returns the permissions that the entries of a directory give to its group and to other users.
//
// A store is shared on purpose with those who may write to its directory, and with a group that may read it and has the
// setgid bit. The mode 755 of an ordinary mkdir shares nothing. Neither does a directory like /tmp, where each user owns
// their files.
func sharedBits(dir os.FileMode) (bits os.FileMode) {
	if dir&os.ModeSticky != 0 {
		return 0
	}
	if dir&(0o020|os.ModeSetgid) != 0 {
		bits |= dir & 0o070
	}
	if dir&0o002 != 0 {
		bits |= dir & 0o007
	}
	return bits
}

// share gives a new file or directory the sharedBits of the directory above it. The umask of the process has no effect
// on this. So nodes with different user ids can use one store. A file system without permissions refuses the change, and
// needs none.
func (d *directory) share(name string) {
	if d.fs != vfs.Default {
		return // disks in memory have no users
	}
	above, err := os.Stat(path.Dir(name))
	if err != nil {
		return
	}
	st, err := os.Stat(name)
	if err != nil {
		return
	}

	bits := sharedBits(above.Mode())
	if !st.IsDir() {
		bits &^= 0o111
	}
	if mode := st.Mode() | bits; mode != st.Mode() {
		_ = os.Chmod(name, mode) // see above
	}
}

// closeFolders closes the folders of all clusters to the users with whom the store is not shared. Releases up to 0.10
// followed the umask. The root belongs to the operator and may have foreign directories, so these keep their modes. A
// folder of another user is closed by that user's node.
func (d *directory) closeFolders() {
	root, err := os.Stat(d.root)
	if d.fs != vfs.Default || err != nil {
		return
	}

	names, _ := vfs.List(d.fs, d.root) // the write that follows reports a broken store
	for _, name := range names {
		st, err := os.Stat(d.path(name))
		if err != nil || (name != tmpDir && !d.hasBackups(name)) {
			continue
		}
		unshared := 0o077 &^ (sharedBits(root.Mode()) | sharedBits(st.Mode()))
		if st.Mode()&unshared != 0 {
			_ = os.Chmod(d.path(name), st.Mode()&^unshared) // see above
		}
	}
}

// hasBackups reports whether a directory in the root is the folder of a cluster, by the names of package layout.
func (d *directory) hasBackups(name string) bool {
	_, err := os.Stat(path.Join(d.root, name, "groups"))
	return err == nil
}
