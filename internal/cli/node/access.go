package node

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"

	"chronik/internal/base/config"
	"chronik/internal/base/hint"
	"chronik/internal/base/vfs"
	"chronik/internal/cli/ui"
	"chronik/internal/security/certs"
)

// nodeEntries matches the entries of node.data_dir and raftlog.dir without which a node cannot work. Others, such as
// lost+found, may belong to any user.
var nodeEntries = regexp.MustCompile(`^(LOCK|store\.id|local|replicas|raftlog(-[^.]+)?)$`)

// processUser is the user that runs a node.
type processUser struct {
	uid int
	// access returns an error unless the user may read and write a file, or also search a directory.
	access func(name string, isDir bool) error
}

func currentUser() processUser { return processUser{uid: os.Geteuid(), access: checkAccess} }

// storageDirs returns those of node.data_dir and raftlog.dir that exist, without symbolic links, which chown -R would
// not follow.
func storageDirs(cfg *config.Config) (dirs []string) {
	for _, dir := range []string{cfg.Node.DataDir, cfg.Raftlog.Dir} {
		if resolved, err := filepath.EvalSymlinks(dir); err == nil && dir != "" {
			dirs = append(dirs, resolved)
		}
	}
	return dirs
}

// ownerOf returns the user id of a file's owner.
func ownerOf(name string) (uid int, ok bool) {
	info, err := os.Stat(name)
	if err != nil {
		return 0, false
	}
	inode, ok := vfs.InodeOf(info)
	return inode.User, ok
}

// rootWarnings warns if root is about to create files that the owner of their directory cannot open.
func (u processUser) rootWarnings(cfg *config.Config) (all []*hint.Error) {
	for _, dir := range storageDirs(cfg) {
		if uid, ok := ownerOf(dir); ok && u.uid == 0 && uid != 0 {
			owner := certs.UserName(uid)
			advice := fmt.Sprintf("run the node as %s; after a start as root, first run: chown -R %[1]s %s", owner,
				ui.ShellWord(dir))
			if cfg.Node.Container {
				advice = fmt.Sprintf("keep --user 0 for this volume. To change to --user %d, first run %s", uid,
					hint.OnHost(fmt.Sprintf("chown -R %d", uid), dir))
			}
			all = append(all, &hint.Error{
				Msg: fmt.Sprintf("this process runs as root, but %s belongs to the user %s, who cannot open the "+
					"files that root creates there", dir, owner),
				Hint: advice,
			})
		}
	}
	return all
}

// checkFiles returns an error with advice for the first file of the node that the user cannot open.
func (u processUser) checkFiles(cfg *config.Config) error {
	for _, dir := range storageDirs(cfg) {
		if name := u.firstDenied(dir); name != "" {
			return u.deniedError(dir, name, cfg.Node.Container)
		}
	}
	return nil
}

// firstDenied returns "" if the user has access to all files of the node in dir.
func (u processUser) firstDenied(dir string) (denied string) {
	_ = filepath.WalkDir(dir, func(name string, entry fs.DirEntry, err error) error { // other errors are not its topic
		if err != nil {
			return fs.SkipDir
		}
		foreign := name != dir && filepath.Dir(name) == dir && !nodeEntries.MatchString(entry.Name())
		switch {
		case foreign && entry.IsDir():
			return fs.SkipDir
		case foreign || entry.Type() == fs.ModeSocket: // a start replaces the sockets
			return nil
		case errors.Is(u.access(name, entry.IsDir()), fs.ErrPermission):
			denied = name
			return fs.SkipAll
		}
		return nil
	})
	return denied
}

// deniedError names the owner of a file in dir, and the command that gives the user access.
func (u processUser) deniedError(dir, name string, inContainer bool) error {
	user, word := certs.UserName(u.uid), ui.ShellWord(dir)
	err := &hint.Error{Msg: fmt.Sprintf("the user %s may not read and write %s", user, name)}
	owner, known := ownerOf(name)
	if known {
		err.Msg += ", which belongs to " + certs.UserName(owner)
	}

	switch dirOwner, _ := ownerOf(dir); {
	case inContainer && known && owner == u.uid:
		err.Hint = "no data is lost; restore the permissions " + hint.OnHost("chmod -R u+rwX", dir)
	case inContainer:
		err.Hint = fmt.Sprintf("no data is lost; run the container with --user %d, or change the owner %s", owner,
			hint.OnHost(fmt.Sprintf("chown -R %d", u.uid), dir))
	case known && owner == u.uid:
		err.Hint = "no data is lost; restore the permissions: chmod -R u+rwX " + word
	case dirOwner != u.uid && dirOwner != 0: // chown would lock the usual user out
		err.Hint = fmt.Sprintf("no data is lost; run the node as %s, or change the owner as root: chown -R %s %s",
			certs.UserName(dirOwner), user, word)
	default:
		err.Hint = fmt.Sprintf("no data is lost; change the owner as root: chown -R %s %s", user, word)
	}
	return err
}

// explainDenied adds the owner of the file and the remedy to the error of a node that has ended. err may be nil.
func (u processUser) explainDenied(err error, cfg *config.Config) error {
	if !errors.Is(err, fs.ErrPermission) {
		return err
	}
	denied := u.checkFiles(cfg)
	if denied == nil {
		return err // it concerns another file, or a port
	}
	return hint.With(fmt.Errorf("%w: %w", err, denied), hint.Of(denied))
}
