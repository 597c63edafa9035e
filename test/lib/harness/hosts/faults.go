package hosts

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// Effect is what a fault does to a server on its host.
type Effect int

// The effects of faults.
const (
	Dead        Effect = iota // nobody hears of it
	Stalled                   // it answers, but cannot store records
	Slow                      // it does everything, but late
	Unreachable               // only its clients miss it
)

// Fault is a fault of one host.
type Fault struct {
	Name   string // for flags
	Text   string // for tables
	Effect Effect
	// Disk is Raftlog if the fault concerns only a server that uses the second disk.
	Disk  Role
	begin func(h *Hosts, id int) error
}

// Faults are all faults. Those of a disk are there for each of the two.
var Faults = []Fault{
	{Name: "off", Text: "it is switched off", Effect: Dead, begin: func(h *Hosts, id int) error {
		return errors.Join(h.drop(id, "input", ""), h.drop(id, "output", ""))
	}},
	frozen(Data), frozen(Raftlog), stalled(Data), stalled(Raftlog),
	{
		Name: "large-packets", Text: "it gets no packets above 1,400 bytes", Effect: Stalled,
		begin: func(h *Hosts, id int) error { return h.drop(id, "input", "meta length > 1400") },
	},
	slow(Data), slow(Raftlog),
	{
		Name: "packet-loss", Text: "it loses 15 % of the packets", Effect: Slow,
		begin: func(h *Hosts, id int) error { return h.drop(id, "input", "numgen random mod 100 < 15") },
	},
	{Name: "starved", Text: "it runs for a tenth of the time", Effect: Slow, begin: (*Hosts).starve},
	{
		Name: "unreachable", Text: "clients cannot reach it", Effect: Unreachable,
		begin: func(h *Hosts, id int) error { return h.drop(id, "input", "ip saddr "+h.ClientAddr()) },
	},
}

// Begin gives host id a fault, until Heal.
func (h *Hosts) Begin(f Fault, id int) error { return f.begin(h, id) }

func frozen(role Role) Fault {
	return Fault{
		Name: fmt.Sprint("frozen-", role), Text: fmt.Sprintf("its %v disk is frozen", role), Effect: Stalled, Disk: role,
		begin: func(h *Hosts, id int) error {
			d := h.Disk(id, role)
			if err := d.freeze(true); err != nil {
				return err
			}
			h.cures = append(h.cures, func() error { return d.freeze(false) })
			return nil
		},
	}
}

func stalled(role Role) Fault {
	return limited("stalled", "takes no writes", Stalled, role, Limits{WriteBytes: 10})
}

func slow(role Role) Fault {
	return limited("slow", "does 10 writes a second", Slow, role, Limits{Writes: 10})
}

func limited(name, text string, effect Effect, role Role, to Limits) Fault {
	return Fault{
		Name: fmt.Sprintf("%s-%v", name, role), Text: fmt.Sprintf("its %v disk %s", role, text), Effect: effect,
		Disk: role,
		begin: func(h *Hosts, id int) error {
			d := h.Disk(id, role)
			before := d.limits
			h.cures = append(h.cures, func() error { return d.Limit(before) })
			return d.Limit(to)
		},
	}
}

// drop makes host id drop the packets that match, in the words of nftables.
func (h *Hosts) drop(id int, hook, match string) error {
	nft := func(commands string) error {
		_, err := run(h.On(id, "nft", "add table ip faults; "+commands)...)
		return err
	}
	err := nft(fmt.Sprintf("add chain ip faults %[1]s { type filter hook %[1]s priority 0; }; "+
		"add rule ip faults %[1]s %s drop", hook, match))
	if err == nil {
		h.cures = append(h.cures, func() error { return nft("delete table ip faults") })
	}
	return err
}

// starve lets the present processes of host id run for 50 ms in each 500 ms.
func (h *Hosts) starve(id int) error {
	processes, err := h.processes(id)
	if err != nil {
		return err
	}
	stop, stopped := make(chan struct{}), make(chan struct{})
	hold := func(s syscall.Signal, d time.Duration) bool {
		for _, p := range processes {
			_ = p.Signal(s) // it may have ended
		}
		select {
		case <-stop:
			return false
		case <-time.After(d):
			return true
		}
	}
	go func() {
		defer close(stopped)
		for more := true; more; {
			hold(syscall.SIGSTOP, 450*time.Millisecond)
			more = hold(syscall.SIGCONT, 50*time.Millisecond)
		}
	}()
	h.cures = append(h.cures, func() error {
		close(stop)
		<-stopped
		return nil
	})
	return nil
}

// processes returns handles, which never refer to a later process with the same id.
func (h *Hosts) processes(id int) (all []*os.Process, err error) {
	out, err := run("ip", "netns", "pids", h.namespace(id))
	if err != nil {
		return nil, err
	}
	for word := range strings.FieldsSeq(out) {
		pid, err := strconv.Atoi(word)
		if err != nil {
			return nil, err
		}
		p, err := os.FindProcess(pid)
		if err != nil {
			return nil, err
		}
		all = append(all, p)
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("no process runs on host %d", id)
	}
	return all, nil
}
