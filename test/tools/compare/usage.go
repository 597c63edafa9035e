//go:build linux

package main

import (
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// usage is CPU time: the total and the busy part of the whole machine, the part of the latter that the host
// took for itself, and the time of this process and its children.
type usage struct {
	total, busy, stolen, own time.Duration
	known                    bool
}

func usageNow() usage {
	text, err := os.ReadFile("/proc/stat")
	if err != nil {
		return usage{}
	}
	var own, children unix.Rusage
	if unix.Getrusage(unix.RUSAGE_SELF, &own) != nil || unix.Getrusage(unix.RUSAGE_CHILDREN, &children) != nil {
		return usage{}
	}
	u := parseStat(string(text))
	for _, t := range []unix.Timeval{own.Utime, own.Stime, children.Utime, children.Stime} {
		u.own += time.Duration(t.Nano())
	}
	u.own += runningChildren()
	return u
}

// runningChildren returns the CPU time of the children that Getrusage does not count yet, such as standing clusters.
func runningChildren() (used time.Duration) {
	processes, _ := os.ReadDir("/proc") // usageNow has just read from there
	for _, p := range processes {
		pid, err := strconv.Atoi(p.Name())
		if err != nil {
			continue
		}
		if parent, cpu, err := processStat(pid); err == nil && parent == os.Getpid() {
			used += cpu
		}
	}
	return used
}

// parseStat reads the first line of /proc/stat: user, nice, system, idle, iowait, irq, softirq, steal.
func parseStat(text string) (u usage) {
	line, _, _ := strings.Cut(text, "\n")
	f := strings.Fields(line)
	if len(f) < 9 || f[0] != "cpu" {
		return u
	}
	const tick = 10 * time.Millisecond // USER_HZ is 100 on every Linux
	for i, s := range f[1:9] {
		n, err := strconv.ParseInt(s, 10, 64)
		if err != nil {
			return usage{}
		}
		u.total += time.Duration(n) * tick
		if i != 3 && i != 4 { // idle, iowait
			u.busy += time.Duration(n) * tick
		}
		if i == 7 {
			u.stolen = time.Duration(n) * tick
		}
	}
	u.known = true
	return u
}

// shares are those of the machine since before, in percent, that went to others, and of them to the host.
func (u usage) shares(before usage) (others, stolen float64, ok bool) {
	total := u.total - before.total
	if !u.known || !before.known || total <= 0 {
		return 0, 0, false
	}
	percent := func(t time.Duration) float64 { return 100 * max(0, t.Seconds()) / total.Seconds() }
	return percent((u.busy - before.busy) - (u.own - before.own)), percent(u.stolen - before.stolen), true
}
