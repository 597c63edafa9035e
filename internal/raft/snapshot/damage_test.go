package snapshot

import (
	"errors"
	"path"
	"strings"
	"syscall"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/raft/checkpoint"
)

// TestDamagedFilesAreReported: the Server reports a damaged file when a pin, a request for bytes or hashes, or an
// upload finds it. It does not report errors that have another reason.
func TestDamagedFilesAreReported(t *testing.T) {
	for _, c := range []struct {
		what string
		op   string
		file string
		err  error
		told bool
	}{
		{"no checkpoint can be opened", testkit.OpOpen, checkpoint.FileName, syscall.EIO, true},
		{"no checkpoint can be read", testkit.OpReadAt, checkpoint.FileName, syscall.EIO, true},
		{"gone", testkit.OpOpen, "2.log", syscall.ENOENT, true},
		{"unreadable", testkit.OpReadAt, "2.log", syscall.EIO, true},
		{"no descriptor is left", testkit.OpOpen, "2.log", syscall.EMFILE, false},
		{"no descriptor is left for the checkpoint", testkit.OpOpen, checkpoint.FileName, syscall.EMFILE, false},
	} {
		t.Run(c.what, func(t *testing.T) {
			g := newRig(t, smallFiles(), threeNames...)
			s := NewServer(ServerOptions{FS: testkit.Watch(g.srcFS, func(op testkit.Op) error {
				if op.Kind == c.op && strings.HasSuffix(op.Path, c.file) {
					return c.err
				}
				return nil
			})})
			defer func() { testkit.NoErr(t, s.Close()) }()
			asks := map[string]func(){"pin": func() {}}
			var told []DamagedFile
			s.OnDamage(func(sp DamagedFile) { told = append(told, sp) })
			pin, err := s.Pin(testGroup, testReplica, srcDir, sinkNode)
			if err == nil {
				asks = map[string]func(){
					"manifest": func() { _, _, err = s.Manifest(t.Context(), pin.ID) },
					"chunk":    func() { ask(t, s, MethodChunk, request{pin: pin.ID, length: 10, name: c.file}) },
					"prefix": func() {
						askPrefix(t, s, prefixRequest{pin: pin.ID, name: c.file, lengths: []int{10}})
					},
					"own": func() { err = s.ReadOwn(testReplica, srcDir, c.file, make([]byte, 10), 0) },
				}
				told = nil
			}
			for what, ask := range asks {
				ask()
				if c.told != (len(told) == 1) {
					t.Fatalf("%s: told %v", what, told)
				}
				if !c.told {
					continue
				}
				isFile := told[0].Replica == testReplica && told[0].Dir == srcDir && told[0].Name == c.file
				if !isFile || !errors.Is(told[0].Err, c.err) {
					t.Errorf("%s: told %+v", what, told[0])
				}
				if !strings.Contains(told[0].Err.Error(), path.Join(srcDir, c.file)) &&
					c.op == testkit.OpReadAt {
					t.Errorf("%s: %v does not name the file", what, told[0].Err)
				}
				told = nil
			}
			if err == nil {
				t.Error("nothing failed")
			}
		})
	}
}
