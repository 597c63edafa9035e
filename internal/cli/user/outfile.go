package user

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/hint"
	"chronik/internal/base/vfs"
	"chronik/internal/cli/connect"
	"chronik/internal/security/clientconfig"
)

// outFile is the file of --out. The cluster cannot show a password again, so the new content is on the disk before the
// password changes, in a temporary file. That replaces the file only after the change.
type outFile struct {
	path  string
	force bool

	target string // path without symbolic links
	temp   string
}

// prepare writes the temporary file. format is empty if the user has not chosen one.
func (o *outFile) prepare(login *clientconfig.File, format string) error {
	o.target = o.path
	if target, err := filepath.EvalSymlinks(o.path); err == nil {
		o.target = target
	}

	data, err := o.content(login, format)
	if err != nil {
		return err
	}
	if err := o.writeTemp(data); err != nil {
		if at, ok := errors.AsType[*fs.PathError](err); ok {
			err = at.Err // the name of the temporary file would confuse
		}
		return hint.With(fmt.Errorf("nothing was changed: cannot write %s: %w", o.path, err),
			"--out needs a directory that exists, and in which you may create files")
	}
	return nil
}

// content returns what the file will contain. It refuses to replace what may be the only copy of another password.
func (o *outFile) content(login *clientconfig.File, format string) ([]byte, error) {
	var fresh bytes.Buffer
	if err := printLogin(&fresh, login, cmp.Or(format, "java")); err != nil {
		return nil, err
	}

	info, err := os.Stat(o.path)
	switch {
	case err != nil: // writeTemp finds the cause, if there is one
		return fresh.Bytes(), nil
	case !info.Mode().IsRegular():
		return nil, hint.With(fmt.Errorf("nothing was changed: %s is not a regular file", o.path),
			"--out names a file; without it, --print writes to standard output")
	case o.force || info.Size() == 0:
		return fresh.Bytes(), nil
	}

	// The file is updated, because it may have more than this command would write, such as a client certificate.
	old, err := clientconfig.Read(o.path)
	if err == nil && old.User == login.User && connect.ShareBroker(old.Bootstrap, login.Bootstrap) &&
		cmp.Or(format, old.Format()) == old.Format() {
		if data, ok := old.WithPassword(login.Password); ok {
			return data, nil
		}
	}

	// A password alone does not show whose it is.
	data, err := os.ReadFile(o.path)
	if err == nil && format != passwordOnly && printedBefore(string(data), login, cmp.Or(format, "java")) {
		return fresh.Bytes(), nil
	}
	return nil, hint.With(fmt.Errorf("nothing was changed: %s exists, and may be for another user, cluster or "+
		"format", o.path), "--out names another file; --force replaces this one")
}

// printedBefore reports whether text is what login would print, with any password.
func printedBefore(text string, login *clientconfig.File, format string) bool {
	const mark = "THEPLACEOFTHEPASSWORD"
	var pattern strings.Builder
	marked := &clientconfig.File{
		Bootstrap: login.Bootstrap, TLS: login.TLS, CA: login.CA, TrustStore: login.TrustStore,
		Mechanism: login.Mechanism, User: login.User, Password: mark,
	}
	_ = printLogin(&pattern, marked, format) // the caller has printed this format
	before, after, _ := strings.Cut(pattern.String(), mark)
	rest, begins := strings.CutPrefix(text, before)
	password, ends := strings.CutSuffix(rest, after)
	return begins && ends && !strings.Contains(password, "\n")
}

func (o *outFile) writeTemp(data []byte) (err error) {
	o.temp, err = vfs.StageFile(o.target, data, 0o600, o.setOwner)
	if err != nil {
		return err
	}
	return vfs.SyncDir(vfs.Default, filepath.Dir(o.target))
}

// setOwner is for root, whom --local often needs. A file that is replaced keeps its owner. A new one belongs to the
// user of sudo if the directory does.
func (o *outFile) setOwner(f *os.File) error {
	info, err := os.Stat(o.target)
	isNew := err != nil
	if isNew {
		info, err = os.Stat(filepath.Dir(o.target))
	}
	if err != nil || os.Geteuid() != 0 {
		return err
	}

	owner, ok := vfs.InodeOf(info)
	if !ok || owner.User == 0 || (isNew && strconv.Itoa(owner.User) != os.Getenv("SUDO_UID")) {
		return nil
	}
	return f.Chown(owner.User, owner.Group)
}

// finish replaces the file if the change has succeeded. changeErr is the error of that change.
func (o *outFile) finish(changeErr error) error {
	if refusal, ok := errors.AsType[*kerr.Error](changeErr); ok && !refusal.Retriable {
		_ = os.Remove(o.temp) // it has a password that is valid nowhere
		return changeErr
	}
	if changeErr != nil {
		return hint.With(changeErr, fmt.Sprintf("the new password may still take effect, so it is kept in %s. "+
			"Use that file if it does, and otherwise delete it. 'chronik status' shows whether a majority of the "+
			"nodes runs", o.temp))
	}

	if err := os.Rename(o.temp, o.target); err != nil {
		return hint.With(fmt.Errorf("the new password is valid, but %s was not replaced: %w", o.path, err),
			"the settings with the new password are in "+o.temp)
	}
	_ = vfs.SyncDir(vfs.Default, filepath.Dir(o.target)) // after a power cut, one of the two names has the password
	return nil
}
