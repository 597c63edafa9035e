package raftlog

import "slices"

// Only files from version 3 on may refer to the blocks that two entries share. Release 0.6.1 cannot read them, so a log
// changes to that version in these steps:
//
//  1. The data loop writes a shared block while Options.Upgraded is true. It asks for version 3.
//  2. The next file has version 3. So has each later one, because a relocation keeps the references.
//  3. From then on, the data loop refers to shared blocks.

// mayReferToShared is called by the data loop for a run of several entries.
func (l *Log) mayReferToShared() bool {
	if l.opts.Upgraded == nil || !l.opts.Upgraded() {
		return false
	}
	l.sharing.wanted.Store(true)
	return l.sharing.inUse.Load()
}

// UseParity says whether the cluster allows files of version 4. The log then retires those of the other kind. Before
// the first call, new files are like the newest one.
func (l *Log) UseParity(on bool) {
	if old := l.wantsParity.Swap(&on); old == nil || *old != on {
		l.wakeUp()
	}
}

// nextVersion returns that of a new file. It is called on the sync loop.
func (l *Log) nextVersion() uint32 {
	mayShare := func(f *logFile) bool { return f.version >= sharedVersion }
	switch {
	case l.w.parity:
		return formatVersion
	case !l.opts.WriteOnce:
		return wholeVersion
	case l.sharing.wanted.Load() || slices.ContainsFunc(l.w.files, mayShare):
		return sharedVersion
	}
	return alignedVersion
}
