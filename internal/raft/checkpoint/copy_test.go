package checkpoint

import (
	"bytes"
	"encoding/binary"
	"syscall"
	"testing"

	"chronik/internal/base/codec"
	"chronik/internal/base/crc"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
)

const original, copied = "/d/" + FileName, "/d/" + CopyName

// withCopy returns a disk with a checkpoint and its copy, and their bytes.
func withCopy(t *testing.T, blob []byte) (vfs.FS, []byte) {
	fs := vfs.NewCrashableMem()
	testkit.Mkdirs(t, fs, "/d")
	testkit.Must(Write(fs, "/d", sample(), None, testkit.Blob(blob)))
	testkit.NoErr(t, WriteCopy(fs, "/d"))
	return fs, testkit.Must(vfs.ReadFile(fs, original, 1<<20))
}

func TestCopyReplacesACorruptCheckpoint(t *testing.T) {
	blob := []byte("the state machine's blob")
	fs, good := withCopy(t, blob)
	check := func(fs vfs.FS) {
		t.Helper()
		s, err := Load(fs, "/d")
		if err != nil || !same(s.Checkpoint, sample()) || !bytes.Equal(s.Blob, blob) || !IsCorrupt(s.Corruption) {
			t.Fatalf("%+v, %v", s, err)
		}
		if !same(testkit.Must(ReadHeader(fs, "/d")), sample()) {
			t.Fatal("the header differs")
		}
	}

	check(testkit.Watch(fs, func(op testkit.Op) error {
		if op.Kind == testkit.OpReadAt && op.Path == original {
			return syscall.EIO
		}
		return nil
	}))
	for i := range good {
		testkit.NoErr(t, vfs.WriteFileSync(fs, original, testkit.Flip(good, i)))
		check(fs)
	}

	testkit.NoErr(t, vfs.WriteFileSync(fs, copied, good[:len(good)/2]))
	_, err := Load(fs, "/d")
	testkit.WantErr(t, err, ErrCorrupt)
}

func TestCopyReplacesARemovedCheckpoint(t *testing.T) {
	fs, _ := withCopy(t, []byte("blob"))
	testkit.NoErr(t, fs.Remove(original))
	if s, err := Load(fs, "/d"); err != nil || string(s.Blob) != "blob" || s.Corruption == nil {
		t.Errorf("%+v, %v", s, err)
	}
	if !same(testkit.Must(ReadHeader(fs, "/d")), sample()) {
		t.Error("the header differs")
	}
}

// A recovery takes the index from ReadHeader, and then the state from Read.
func TestEarlierCopyDoesNotContradictTheHeader(t *testing.T) {
	fs, old := withCopy(t, []byte("old"))
	next := sample()
	next.Point.Index++
	testkit.Must(Write(fs, "/d", next, None, testkit.Blob([]byte("new"))))
	if _, err := fs.Stat(copied); err == nil {
		t.Error("the earlier copy is still there")
	}

	testkit.NoErr(t, vfs.WriteFileSync(fs, copied, old))
	b := testkit.Must(vfs.ReadFile(fs, original, 1<<20))
	testkit.NoErr(t, vfs.WriteFileSync(fs, original, testkit.Flip(b, len(b)-footBytes-1)))

	_, err := Load(fs, "/d")
	testkit.WantErr(t, err, ErrCorrupt)
}

func TestCopyDoesNotReplaceTheCheckpointOfANewerRelease(t *testing.T) {
	fs, b := withCopy(t, nil)
	end := testkit.Must(headerLength(b)) - 4
	b[len(headMagic)]++
	binary.BigEndian.PutUint32(b[end:], crc.Sum(b[:end]))
	testkit.NoErr(t, vfs.WriteFileSync(fs, original, b))

	_, err := Load(fs, "/d")
	testkit.WantErr(t, err, codec.ErrNewer)
	_, err = ReadHeader(fs, "/d")
	testkit.WantErr(t, err, codec.ErrNewer)
}

func TestScrubChecksBothFiles(t *testing.T) {
	fs, good := withCopy(t, testkit.Noise(1, writeBlock+100))
	scrub := func() (bool, error) {
		_, isCopied, err := Scrub(fs, "/d", func(int) error { return nil })
		return isCopied, err
	}
	if !testkit.Must(scrub()) {
		t.Error("an equal copy does not count")
	}
	for _, bad := range [][]byte{nil, testkit.Flip(good, 0), testkit.Flip(good, len(good)-1)} {
		testkit.NoErr(t, vfs.WriteFileSync(fs, copied, bad))
		if testkit.Must(scrub()) {
			t.Errorf("a wrong copy of %d bytes counts", len(bad))
		}
	}

	testkit.NoErr(t, WriteCopy(fs, "/d"))
	testkit.NoErr(t, vfs.WriteFileSync(fs, original, testkit.Flip(good, len(good)/2)))
	_, err := scrub()
	testkit.WantErr(t, err, ErrCorrupt)
}
