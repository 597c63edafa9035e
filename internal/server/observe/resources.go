package observe

import (
	"os"
	"runtime"
	"strconv"
	"strings"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/cgroup"
)

const (
	// busyCPU is the part of a limit on CPU time from which that limit counts as reached.
	busyCPU = 0.85
	// lateForCPU is the lateness from which the process is short of CPU time in any case.
	lateForCPU = 100 * time.Millisecond
	// busyDisk is the part of the time in slow writes of the raftlog from which the disk is busy.
	busyDisk = 0.7
	// shortStay is a time for which entries wait for this node that does not explain slow writes.
	shortStay = 100 * time.Millisecond
)

// resourceUse has the measurements of a node at one moment.
type resourceUse struct {
	at time.Time
	// cpu has the use of each limit on CPU time, by any name.
	cpu  map[string]utilization
	late time.Duration
	// slowWrites and loggedBytes are totals of the raftlog.
	slowWrites  time.Duration
	loggedBytes uint64
	// pendingBytes are entries that this node has not stored or not applied yet.
	pendingBytes  int64
	heldFollowers int
	// symptom is the cause of the node's degradation, even if it is excused; or empty.
	symptom string
}

// utilization has two totals in one unit.
type utilization struct{ used, available float64 }

func (v *View) resourceUse() *resourceUse {
	log, entries := v.opt.Raftlog.Stats(), v.opt.Host.MemoryUse()
	u := &resourceUse{
		at: time.Now(), late: v.opt.Host.Recovery().Late, slowWrites: log.SlowWrites,
		loggedBytes: log.Bytes + log.PlacedBytes, pendingBytes: entries.Proposed + entries.Received + entries.Applying,
		heldFollowers: entries.HeldFollowers,
	}
	if s := v.opt.Degradation(v.opt.Node); s != nil && s.RecoverySeconds == 0 {
		u.symptom = s.Cause
	}

	if v.opt.CPUTime != nil {
		// The name has the number of cores, because the runtime follows changes of the container's limit.
		cores := runtime.GOMAXPROCS(0)
		u.cpu = kernelCPU(os.ReadFile)
		u.cpu["process on "+strconv.Itoa(cores)] = utilization{
			used: v.opt.CPUTime().Seconds(), available: float64(cores) * u.at.Sub(v.created).Seconds(),
		}
	}
	return u
}

// busyResource names the resource for which clients have waited since an earlier measurement, which may be nil.
// writesAreSlow says that they wait for the writes in progress, and not for a limit of the scheduler.
func (u *resourceUse) busyResource(before *resourceUse, writesAreSlow bool) string {
	if before == nil {
		return api.ResourceUnknown
	}
	seconds := u.at.Sub(before.at).Seconds()

	// By Little's law, an entry stays for the pending bytes divided by the rate.
	logRate := float64(u.loggedBytes-before.loggedBytes) / seconds
	staysShortly := float64(u.pendingBytes) <= logRate*shortStay.Seconds()
	diskIsSlow := u.symptom == api.DiskSlow || u.symptom == api.DiskStalled
	networkIsSlow := u.symptom == api.NetworkSlow || u.symptom == api.NetworkStalled

	switch {
	case u.lacksCPU(before): // first, because that delays all that the process times
		return api.ResourceCPU
	case writesAreSlow && staysShortly: // this node is done with them, so they wait for a majority
		return api.ResourceReplication
	case diskIsSlow || (u.slowWrites-before.slowWrites).Seconds() >= busyDisk*seconds:
		return api.ResourceDisk
	case networkIsSlow || u.heldFollowers > 0:
		return api.ResourceReplication
	}
	return api.ResourceUnknown
}

func (u *resourceUse) lacksCPU(before *resourceUse) bool {
	for name, now := range u.cpu {
		then, known := before.cpu[name]
		available := now.available - then.available
		if known && available > 0 && now.used-then.used >= busyCPU*available {
			return true
		}
	}
	return u.late >= lateForCPU || u.symptom == api.ProcessSlow
}

// kernelCPU returns what Linux says about the CPUs of the host, and about the cgroups of the process that have a limit.
// Other systems lack these files. read is os.ReadFile.
func kernelCPU(read func(string) ([]byte, error)) map[string]utilization {
	all := map[string]utilization{}

	// The columns are user, nice, system, idle, iowait, irq, softirq and steal. Later ones repeat parts of these.
	const idle, iowait, columns = 3, 4, 8
	stat, _ := read("/proc/stat")
	if ticks := numbersAfter(stat, "cpu"); len(ticks) >= columns {
		sum := 0.0
		for _, n := range ticks[:columns] {
			sum += n
		}
		all["host"] = utilization{used: sum - ticks[idle] - ticks[iowait], available: sum}
	}

	// A cgroup is throttled in each period in which it has used up its quota.
	for _, dir := range cgroup.Dirs(read, "cpu") {
		stat, _ := read(dir + "/cpu.stat")
		throttled, periods := numbersAfter(stat, "nr_throttled"), numbersAfter(stat, "nr_periods")
		if len(throttled) == 1 && len(periods) == 1 {
			all[dir] = utilization{used: throttled[0], available: periods[0]}
		}
	}
	return all
}

// numbersAfter returns the numbers in the first line that begins with a word. It returns nil if one is malformed.
func numbersAfter(text []byte, word string) (numbers []float64) {
	for line := range strings.Lines(string(text)) {
		rest, found := strings.CutPrefix(line, word+" ")
		if !found {
			continue
		}

		for field := range strings.FieldsSeq(rest) {
			n, err := strconv.ParseUint(field, 10, 64)
			if err != nil {
				return nil
			}
			numbers = append(numbers, float64(n))
		}
		break
	}
	return numbers
}
