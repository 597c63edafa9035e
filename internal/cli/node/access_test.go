//go:build integration && (linux || darwin)

package node

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chronik/internal/base/config"
	"chronik/internal/base/hint"
	"chronik/internal/base/testkit"
	"chronik/internal/security/certs"
)

// otherUser has no files here.
const otherUser = 54321

func dataDirWith(t *testing.T, files ...string) *config.Config {
	t.Helper()
	dir := testkit.Must(filepath.EvalSymlinks(t.TempDir()))
	for _, name := range files {
		name = filepath.Join(dir, name)
		testkit.NoErr(t, errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, nil, 0o600)))
	}
	return &config.Config{Node: config.Node{DataDir: dir}}
}

// deniedOnly returns a user that may open all but one file. Tests may run as root, whom no mode stops.
func deniedOnly(uid int, file string) processUser {
	return processUser{uid: uid, access: func(name string, _ bool) error {
		if strings.HasSuffix(name, file) {
			return fs.ErrPermission
		}
		return nil
	}}
}

func TestFilesOfAnotherUser(t *testing.T) {
	files := map[string]bool{
		"store.id": true, "raftlog/1.log": true, "replicas/7/g1/0.seg": true, "raftlog-5e/owner": true,
		"lost+found/x": false, "raftlog.moved/2.log": false, "raftlog-5e.moved/3.log": false, "notes.txt": false,
	}
	for file, needed := range files {
		cfg := dataDirWith(t, file)
		err := deniedOnly(otherUser, file).checkFiles(cfg)
		if (err != nil) != needed {
			t.Fatalf("%s: %v", file, err)
		}
		if !needed {
			continue
		}
		_, owner, _ := strings.Cut(err.Error(), file)
		if !strings.Contains(owner, certs.UserName(os.Geteuid())) || !strings.Contains(hint.Of(err), "chown -R 54321 ") {
			t.Errorf("%s: %v; %s", file, err, hint.Of(err))
		}
	}
	if err := currentUser().checkFiles(dataDirWith(t, "raftlog/1.log")); err != nil {
		t.Error(err)
	}
}

func TestAdviceAfterAFailedStart(t *testing.T) {
	cfg := dataDirWith(t, "raftlog/1.log")
	denied := hint.With(fmt.Errorf("open: %w", fs.ErrPermission), "inner")
	for _, tc := range []struct {
		user processUser
		err  error
		want string
	}{
		{deniedOnly(otherUser, "1.log"), denied, "chown -R"},
		{deniedOnly(os.Geteuid(), "1.log"), denied, "chmod -R"},
		{deniedOnly(otherUser, "node.key"), denied, "inner"},
		{deniedOnly(otherUser, "1.log"), hint.With(fs.ErrClosed, "inner"), "inner"},
	} {
		if got := tc.user.explainDenied(tc.err, cfg); !strings.Contains(hint.Of(got), tc.want) {
			t.Errorf("%v: the hint is %q, want %q", got, hint.Of(got), tc.want)
		}
	}
}

// The image has no shell, and the host knows the directory by another name.
func TestAdviceInAContainer(t *testing.T) {
	cfg := dataDirWith(t, "raftlog/1.log")
	cfg.Node.Container = true
	if os.Geteuid() == 0 {
		testkit.NoErr(t, os.Chown(cfg.Node.DataDir, otherUser, otherUser))
	}

	masks := []testkit.Mask{
		testkit.MaskValue(cfg.Node.DataDir, "<data>"),
		testkit.MaskPattern(`(To change to --user|with --user|first run .*chown -R) \d+`, "$1 <owner>"),
	}
	testkit.Golden(t, "another user", hint.Of(deniedOnly(otherUser, "1.log").checkFiles(cfg)), masks...)
	testkit.Golden(t, "the owner", hint.Of(deniedOnly(os.Geteuid(), "1.log").checkFiles(cfg)), masks...)
	testkit.Golden(t, "root", processUser{uid: 0}.rootWarnings(cfg)[0].Hint, masks...)
}

func TestRootInTheDirectoryOfAnotherUser(t *testing.T) {
	cfg, root := dataDirWith(t), processUser{uid: 0}
	if os.Geteuid() == 0 {
		if got := root.rootWarnings(cfg); len(got) > 0 {
			t.Errorf("in its own directory: %v", got)
		}
		testkit.NoErr(t, os.Chown(cfg.Node.DataDir, otherUser, otherUser))
	}
	if got := root.rootWarnings(cfg); len(got) != 1 || !strings.Contains(got[0].Hint, "chown -R") {
		t.Errorf("as root: %v", got)
	}
	if got := (processUser{uid: otherUser + 1}).rootWarnings(cfg); len(got) > 0 {
		t.Errorf("as another user: %v", got)
	}
}
