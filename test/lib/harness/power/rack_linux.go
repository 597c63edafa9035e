package power

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness/hosts"
)

// FileSystem is a kind of file system, with the drive that it needs.
type FileSystem struct {
	Name   string
	sector int
	mkfs   []string
}

// The file systems. The checksums of their own metadata span several sectors of 512 bytes, and a tear there could need
// a repair. So ext4 does without these checksums, and XFS gets larger sectors.
var (
	Ext4 = FileSystem{"ext4", 512, []string{
		"-F", "-b", "4096", "-N", "20000", "-O", "^metadata_csum,^metadata_csum_seed",
		"-E", "nodiscard,lazy_itable_init=0,lazy_journal_init=0",
	}}
	XFS = FileSystem{"xfs", 4096, []string{"-f", "-K", "-s", "size=4096"}}
)

// outerVariable has the mount namespace of the process that has called Command.
const outerVariable = "CHRONIK_TEST_OUTER_MOUNTS"

func namespace() string { return testkit.Must(os.Readlink("/proc/self/ns/mnt")) }

// Command returns a command that runs a test of this binary in a private mount namespace, with further variables. It
// skips the calling test if the machine cannot have a Rack.
func Command(tb testing.TB, test string, env ...string) *exec.Cmd {
	tb.Helper()
	_, noFUSE := os.Stat("/dev/fuse")
	_, noLoop := os.Stat("/dev/loop-control")
	_, noExt4 := exec.LookPath("mkfs.ext4")
	_, noXFS := exec.LookPath("mkfs.xfs")
	if err := errors.Join(noFUSE, noLoop, noExt4, noXFS); err != nil {
		tb.Skip("no power cuts here:", err)
	}
	if os.Geteuid() != 0 {
		tb.Skip("power cuts need root")
	}

	cmd := exec.Command(testkit.Must(os.Executable()), "-test.v", "-test.timeout=20m", "-test.run=^"+test+"$")
	cmd.Env = append(os.Environ(), outerVariable+"="+namespace(), "GOTMPDIR="+tb.TempDir())
	cmd.Env = append(cmd.Env, env...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGKILL}
	return cmd
}

// Isolated reports whether Command has started this process.
func Isolated() bool {
	outer := os.Getenv(outerVariable)
	return outer != "" && outer != namespace()
}

// Rack has drives that lose their power together. They are numbered from 0. Its errors fail the test.
type Rack struct {
	// Losses is the sum of all cuts.
	Losses Losses

	tb      testing.TB
	dir     string
	kinds   []FileSystem
	mounts  []io.Closer
	server  *exec.Cmd
	input   io.WriteCloser
	answers *json.Decoder
}

// hasRack prevents a second server, whose namespace would keep the file systems of the first one mounted.
var hasRack atomic.Bool

// NewRack mounts an empty drive for each of the kinds, until the test ends.
func NewRack(tb testing.TB, seed uint64, kinds ...FileSystem) *Rack {
	tb.Helper()
	if !Isolated() || hasRack.Swap(true) {
		tb.Fatal("each rack needs its own process from power.Command")
	}

	r := &Rack{tb: tb, dir: tb.TempDir(), kinds: kinds, mounts: make([]io.Closer, len(kinds))}
	r.server = exec.Command(testkit.Must(os.Executable()))
	r.server.Env = append(os.Environ(), serverVariable+"="+r.dir)
	r.server.Stderr = os.Stderr
	r.server.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS, Setpgid: true}
	r.input = testkit.Must(r.server.StdinPipe())
	r.answers = json.NewDecoder(testkit.Must(r.server.StdoutPipe()))
	testkit.NoErr(tb, r.server.Start())
	tb.Cleanup(func() { testkit.NoErr(tb, errors.Join(r.each(r.unmount), r.input.Close(), r.server.Wait())) })

	s := setup{Seed: seed}
	for i, kind := range kinds {
		s.Sectors = append(s.Sectors, kind.sector)
		testkit.NoErr(tb, os.Mkdir(r.Dir(i), 0o755))
	}
	r.ask(s)
	testkit.NoErr(tb, r.each(r.format))
	testkit.NoErr(tb, r.each(r.mount))
	return r
}

// Dir returns the mount point of a drive.
func (r *Rack) Dir(i int) string { return filepath.Join(r.dir, fmt.Sprint(r.kinds[i].Name, "-", i)) }

// Cut cuts the power of all drives within a moment, and kills the processes that use them.
func (r *Rack) Cut(pids ...int) {
	r.tb.Helper()
	r.ask(request{Cut: true, Kill: pids})
}

// PowerOn mounts what has survived the cut. No file may be open. The drives in replace get empty file systems.
func (r *Rack) PowerOn(replace ...int) {
	r.tb.Helper()
	testkit.NoErr(r.tb, r.each(r.unmount))
	r.ask(request{On: true})
	for _, i := range replace {
		testkit.NoErr(r.tb, r.format(i))
	}
	testkit.NoErr(r.tb, r.each(r.mount))
}

func (r *Rack) ask(message any) (a answer) {
	r.tb.Helper()
	testkit.NoErr(r.tb, json.NewEncoder(r.input).Encode(message))
	testkit.NoErr(r.tb, r.answers.Decode(&a))
	r.Losses = a.Losses
	return a
}

// each calls f for all drives at the same time.
func (r *Rack) each(f func(i int) error) error {
	errs := make([]error, len(r.kinds))
	var wg sync.WaitGroup
	for i := range errs {
		wg.Go(func() { errs[i] = f(i) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

// image returns the path of a drive's file, which is in the server's namespace.
func (r *Rack) image(i int) string {
	return fmt.Sprintf("/proc/%d/root%s/%d", r.server.Process.Pid, r.dir, i)
}

func (r *Rack) format(i int) error {
	cmd := exec.Command("mkfs."+r.kinds[i].Name, r.kinds[i].mkfs...)
	cmd.Args = append(cmd.Args, r.image(i))
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%v: %w: %s", cmd, err, out)
	}
	return nil
}

func (r *Rack) mount(i int) error {
	image, err := os.OpenFile(r.image(i), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	r.mounts[i], err = hosts.MountImage(r.Dir(i), image, r.kinds[i].Name)
	return errors.Join(err, image.Close())
}

func (r *Rack) unmount(i int) error {
	if r.mounts[i] == nil {
		return nil
	}
	return r.mounts[i].Close()
}
