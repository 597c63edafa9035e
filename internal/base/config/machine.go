package config

import "cmp"

// Machine is what a node finds on its host. A field is 0 if it is unknown.
type Machine struct {
	// Memory is the bytes that the process may use. node.memory takes precedence.
	Memory int64
	Cores  int
	// DataDisk and LogDisk are the sizes of the file systems with the data directory and with the Raft log.
	DataDisk, LogDisk int64
}

const (
	// mostLogBytes holds 8 s of 500 MB/s before the log asks for checkpoints.
	mostLogBytes = 8 << 30
	// logBytesPerCore bounds the time of the replay after a crash, which all cores share.
	logBytesPerCore = 512 << 20
	// logStep is the unit of a derived size of the log.
	logStep = 256 << 20
	// mostTransfers saturate a disk or a link.
	mostTransfers = 8
)

// FitMachine raises the defaults of the sizes that grow with the machine. These invariants hold:
//
//   - A setting that has a source keeps its value.
//   - No value falls below its default, and an unknown resource raises nothing.
//   - Only limits grow. raftlog.file_bytes does not, because even an idle node allocates such files, keeps room for two
//     of them, and reads a whole one after a crash.
func (c *Config) FitMachine(m Machine) {
	memory := cmp.Or(int64(c.Node.Memory), m.Memory)

	// The index of the log takes up to a fifth of the size of tiny entries.
	logBytes := min(mostLogBytes, m.DataDisk/32, m.LogDisk/4, memory/4, int64(m.Cores)*logBytesPerCore)
	raise(c, "raftlog.max_bytes", &c.Raftlog.MaxBytes, Size(logBytes/logStep*logStep), "the disks, memory and cores")

	transfers := min(mostTransfers, m.Cores/2, int(memory>>30))
	raise(c, "snapshot.max_concurrent", &c.Snapshot.MaxConcurrent, transfers, "the memory and cores")

	// A node uses at most a quarter of a disk for its log, whatever the setting says.
	usable := min(c.Raftlog.MaxBytes, Size(min(m.DataDisk, m.LogDisk)/4/logStep*logStep))
	raise(c, "snapshot.hold_bytes", &c.Snapshot.HoldBytes, usable/8, "raftlog.max_bytes")
}

func raise[T Size | int](c *Config, name string, value *T, to T, from string) {
	if c.origins[name] == "" && to > *value {
		*value = to
		c.origins[name] = "from " + from
	}
}

// followsMachine ends the documentation of the settings of FitMachine.
const followsMachine = " Unless it is set, it [grows with the machine](tuning.md#sizes-that-grow-with-the-machine)."
