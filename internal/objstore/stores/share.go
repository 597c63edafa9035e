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

// share makes a new file or directory writable for all users that can write to the directory above it. The umask of the
// process has no effect on this. So nodes with different user ids can use one store. It changes nothing below a
// directory like /tmp, where each user owns his files. A file system without permissions refuses the change, and needs
// none.
func (d *directory) share(name string) {
	if d.fs != vfs.Default {
		return // disks in memory have no users
	}
	above, err := os.Stat(path.Dir(name))
	if err != nil || above.Mode()&os.ModeSticky != 0 {
		return
	}
	st, err := os.Stat(name)
	if err != nil {
		return
	}
	writers := above.Mode().Perm() & 0o022
	mode := st.Mode() | writers | writers<<1 // they may read, too
	if st.IsDir() {
		mode |= writers >> 1
	}
	if mode != st.Mode() {
		_ = os.Chmod(name, mode) // see above
	}
}
