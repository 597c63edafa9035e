package power

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

const (
	// serverVariable makes a test binary the server of the drives. Its value is the mount point.
	serverVariable = "CHRONIK_TEST_DRIVES"

	// driveBytes is the size of a drive. Only written bytes take memory.
	driveBytes = 4 << 30
	// flushRate is in bytes a second. It is low, so that a small load keeps a drive busy.
	flushRate = 64 << 20

	// Before a cut, each drive completes fewer than lastFlushes flushes. The cut waits at most longestCut for that.
	lastFlushes = 16
	longestCut  = 200 * time.Millisecond
)

// setup is the first message to the server, and all others are requests. Each one gets an answer.
type setup struct {
	Seed    uint64
	Sectors []int // the sector size of each drive
}

// request asks only for the answer if it is empty.
type request struct {
	Cut, On bool
	Kill    []int // the processes that end with the power
	Spoil   *place
	Mend    bool // all sectors become readable
}

// place is a position on a drive.
type place struct{ Drive, At int }

// answer has all that has happened so far.
type answer struct {
	Losses  Losses
	Sectors []map[int]Sector // of each drive
}

func init() {
	dir := os.Getenv(serverVariable)
	if dir == "" {
		return
	}
	if err := serve(dir); !errors.Is(err, io.EOF) {
		fmt.Fprintln(os.Stderr, "the server of the drives:", err)
		os.Exit(1)
	}
	os.Exit(0)
}

// serve offers the drives as the files 0, 1 and so on, until its input ends.
func serve(dir string) error {
	in, out := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	var s setup
	if err := in.Decode(&s); err != nil {
		return err
	}
	files, err := mountFiles(dir, s.Sectors)
	if err != nil {
		return err
	}

	rng := rand.New(rand.NewPCG(s.Seed, 0))
	var losses Losses
	for {
		var r request
		if err := errors.Join(out.Encode(answer{losses, sectorsOf(files)}), in.Decode(&r)); err != nil {
			return err
		}
		if r.Cut {
			cutAll(files, rng, r.Kill)
		}
		for i, f := range files {
			f.mu.Lock()
			if r.On {
				f.drive.powerOn(rand.New(rand.NewPCG(rng.Uint64(), 0)), &losses) // its cache must not shift later choices
			}
			if r.Spoil != nil && r.Spoil.Drive == i {
				f.drive.spoil(r.Spoil.At)
			}
			if r.Mend {
				clear(f.drive.sectors)
			}
			f.mu.Unlock()
		}
	}
}

func sectorsOf(files []*file) (all []map[int]Sector) {
	for _, f := range files {
		sectors := map[int]Sector{}
		f.mu.Lock()
		for at, s := range f.drive.sectors {
			sectors[at] = *s
		}
		f.mu.Unlock()
		all = append(all, sectors)
	}
	return all
}

func mountFiles(dir string, sectors []int) (files []*file, _ error) {
	root := &fs.Inode{}
	raw := fs.NewNodeFS(root, &fs.Options{})
	for i, sector := range sectors {
		data, err := unix.Mmap(-1, 0, driveBytes, unix.PROT_READ|unix.PROT_WRITE,
			unix.MAP_PRIVATE|unix.MAP_ANONYMOUS|unix.MAP_NORESERVE)
		if err != nil {
			return nil, err
		}
		f := &file{drive: drive{data: data, sector: sector}}
		root.AddChild(fmt.Sprint(i), root.NewPersistentInode(context.Background(), f, fs.StableAttr{}), false)
		files = append(files, f)
	}

	// fs.Mount would open a file of the mount.
	server, err := fuse.NewServer(raw, dir, &fuse.MountOptions{
		Name: "chronik-drives", DirectMountStrict: true, DisableXAttrs: true, DisableSplice: true, MaxWrite: 1 << 20,
	})
	if err != nil {
		return nil, err
	}
	go server.Serve()
	return files, nil
}

// cutAll lets each drive stall in one of its next flushes, when its cache is fullest, and then cuts the power.
func cutAll(files []*file, rng *rand.Rand, pids []int) {
	stalled, over := make(chan struct{}, len(files)), make(chan struct{})
	defer close(over)
	for _, f := range files {
		f.mu.Lock()
		f.stall = &stall{flushes: rng.IntN(lastFlushes), began: stalled, over: over}
		f.mu.Unlock()
	}

	ctx, cancel := context.WithTimeout(context.Background(), longestCut)
	defer cancel()
	for range files {
		select {
		case <-stalled:
		case <-ctx.Done():
		}
	}

	// The signal comes first, so no process sees the end of a flush that had no effect.
	for _, pid := range pids {
		_ = unix.Kill(pid, unix.SIGKILL) // it may have ended
	}
	for _, f := range files {
		f.mu.Lock()
		f.drive.cut()
		f.stall = nil
		f.mu.Unlock()
	}
}

// stall makes a drive wait for the cut after some more flushes.
type stall struct {
	flushes int
	began   chan<- struct{}
	over    <-chan struct{}
}

// file offers a drive to the kernel. A loop device turns each flush into an fsync of its file.
type file struct {
	fs.Inode
	mu    sync.Mutex
	drive drive
	stall *stall
}

var _ interface {
	fs.NodeGetattrer
	fs.NodeOpener
	fs.NodeReader
	fs.NodeWriter
	fs.NodeFsyncer
} = (*file)(nil)

func (*file) Getattr(_ context.Context, _ fs.FileHandle, out *fuse.AttrOut) syscall.Errno {
	out.Mode, out.Size, out.Nlink = 0o600, driveBytes, 1
	return 0
}

// Open turns the file's page cache off, which would survive a cut.
func (*file) Open(context.Context, uint32) (fs.FileHandle, uint32, syscall.Errno) {
	return nil, fuse.FOPEN_DIRECT_IO, 0
}

func (f *file) Read(_ context.Context, _ fs.FileHandle, b []byte, at int64) (fuse.ReadResult, syscall.Errno) {
	f.mu.Lock()
	defer f.mu.Unlock()
	at = min(at, driveBytes)
	b = b[:min(int64(len(b)), driveBytes-at)]
	if !f.drive.read(b, int(at)) {
		return nil, unix.EIO
	}
	return fuse.ReadResultData(b), 0
}

func (f *file) Write(_ context.Context, _ fs.FileHandle, b []byte, at int64) (uint32, syscall.Errno) {
	if at+int64(len(b)) > driveBytes {
		return 0, unix.ENOSPC
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	f.drive.write(b, int(at))
	return uint32(len(b)), 0
}

func (f *file) Fsync(context.Context, fs.FileHandle, uint32) syscall.Errno {
	f.mu.Lock()
	defer f.mu.Unlock()
	if s := f.stall; s != nil {
		if s.flushes == 0 {
			s.began <- struct{}{}
		}
		if s.flushes--; s.flushes < 0 {
			f.mu.Unlock()
			<-s.over
			f.mu.Lock()
		}
	}

	// A shorter sleep would take a millisecond, too.
	if d := time.Duration(f.drive.cachedBytes()) * time.Second / flushRate; d > time.Millisecond && !f.drive.off {
		time.Sleep(d)
	}
	f.drive.flush()
	return 0
}
