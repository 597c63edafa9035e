package certs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"

	"chronik/internal/base/config"
	"chronik/internal/base/hint"
	"chronik/internal/base/vfs"
)

// systemd gives a service with DynamicUser a user with an id in this range, and only while the service runs.
const firstDynamic, lastDynamic = 61184, 65519

// explainPermission adds the owner and the mode to the error of a file that this process may not read, and the command
// that helps.
func explainPermission(name string, err error) error {
	if !errors.Is(err, fs.ErrPermission) {
		return err
	}
	closed := name
	info, serr := os.Stat(closed)
	for errors.Is(serr, fs.ErrPermission) && closed != filepath.Dir(closed) { // the directory is closed, too
		closed = filepath.Dir(closed)
		info, serr = os.Stat(closed)
	}
	if serr != nil {
		return err
	}
	inode, ok := vfs.InodeOf(info)
	if !ok { // on Windows, modes and owners say nothing
		return err
	}
	uid := os.Getuid()
	text := fmt.Sprintf("the user %s of this process may not read %s: %s has the mode %#o and belongs to %s",
		UserName(uid), name, closed, info.Mode().Perm(), UserName(inode.User))
	if config.InContainer() {
		advice := fmt.Sprintf("run the container with --user %d, or mount the file alone, and change its owner %s",
			inode.User, hint.OnHost(fmt.Sprintf("chown %d", uid), name))
		return &hint.Error{Msg: text, Hint: advice, Err: err}
	}

	owner, advice := UserName(uid), ""
	if uid >= firstDynamic && uid <= lastDynamic {
		owner, advice = "chronik",
			"as root: useradd --system chronik; the service uses this user from its next start. Then "
	}
	if closed == name {
		advice += fmt.Sprintf("as root: chown %s %s", owner, name)
	} else { // the directory may have other secrets
		advice += fmt.Sprintf("copy the file to a directory that this user may open, as root: install -o %s -m 600 "+
			"%s DIRECTORY", owner, name)
	}
	return &hint.Error{Msg: text, Hint: advice, Err: err}
}

// UserName returns the name of a user, or the id if it has none.
func UserName(uid int) string {
	id := strconv.Itoa(uid)
	if u, err := user.LookupId(id); err == nil {
		return u.Username
	}
	return id
}
