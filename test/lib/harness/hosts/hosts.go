// Package hosts makes several hosts on one machine, for tests and benchmarks. Each has a network namespace and two
// disks of its own, and can get the faults of a machine that fails by halves. It needs Linux and root.
//
// No fault can reach anything else on the machine. A Disk is always a new loop device, and no function takes the name
// of an existing one. Packet filters and signals apply only within a namespace that this package has made.
//
// Each network and each disk has a guard: a process that removes it when this one ends, also after kill -9.
package hosts

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// ErrMissing means that this machine or user lacks something. The error that wraps it says what.
var ErrMissing = errors.New("it cannot be had here")

// Hosts are numbered from 1. This process is the host of their clients. The methods are for one goroutine.
type Hosts struct {
	*Net
	disks [][2]*Disk
	cures []func() error // of the present faults
}

// Role says which of a host's disks is meant.
type Role int

// The disks of a host.
const (
	Data Role = iota
	Raftlog
)

func (r Role) String() string { return [...]string{"data", "raftlog"}[r] }

// New makes n hosts, whose disks are mounted in dir. The disks take only the space that is written.
func New(dir string, n int, dataBytes, raftlogBytes int64) (*Hosts, error) {
	net, err := NewNet(n)
	if err != nil {
		return nil, err
	}
	h := &Hosts{Net: net, disks: make([][2]*Disk, n)}
	// A first rule shows whether the kernel has the kinds of matches that the faults need.
	if err := errors.Join(h.drop(1, "input", "numgen random mod 2 < 1 meta length 0"), h.Heal()); err != nil {
		return nil, errors.Join(fmt.Errorf("%w: no packet filter: %w", ErrMissing, err), h.Close())
	}
	for i := range n {
		for role, size := range []int64{Data: dataBytes, Raftlog: raftlogBytes} {
			h.disks[i][role], err = NewDisk(filepath.Join(dir, fmt.Sprintf("%v-%d", Role(role), i+1)), size)
			if err != nil {
				return nil, errors.Join(err, h.Close())
			}
		}
	}
	return h, nil
}

// Disk returns a disk of host id.
func (h *Hosts) Disk(id int, role Role) *Disk { return h.disks[id-1][role] }

// Heal ends all faults of Begin. Call it before you wait for the end of a process, because one that waits for a disk
// cannot even be killed.
func (h *Hosts) Heal() (err error) {
	for _, cure := range slices.Backward(h.cures) {
		err = errors.Join(err, cure())
	}
	h.cures = nil
	return err
}

// Close removes the hosts. The caller has ended their processes and their clients.
func (h *Hosts) Close() error {
	err := h.Heal()
	for _, pair := range h.disks {
		for _, d := range pair {
			if d != nil {
				err = errors.Join(err, d.Close())
			}
		}
	}
	return errors.Join(err, h.Net.Close())
}

// need returns ErrMissing unless the user is root and has these programs.
func need(what string, programs ...string) error {
	if os.Geteuid() != 0 {
		return fmt.Errorf("%w: %s need root", ErrMissing, what)
	}
	for _, program := range programs {
		if _, err := exec.LookPath(program); err != nil {
			return fmt.Errorf("%w: %s: %w", ErrMissing, what, err)
		}
	}
	return nil
}

// run returns the output of a command.
func run(argv ...string) (string, error) {
	out, err := detached(argv...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w: %s", strings.Join(argv, " "), err, out)
	}
	return string(out), err
}
