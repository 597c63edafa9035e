package raftlog

import "slices"

// Only files of version 3 may refer to the blocks that two entries share. Release 0.6.1 cannot read them, so a log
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
	l.newestVersion.wanted.Store(true)
	return l.newestVersion.inUse.Load()
}

// nextVersion returns that of a new file. It is called on the sync loop.
func (l *Log) nextVersion() uint32 {
	isNewest := func(f *logFile) bool { return f.version == formatVersion }
	switch {
	case !l.opts.WriteOnce:
		return wholeVersion
	case l.newestVersion.wanted.Load() || slices.ContainsFunc(l.w.files, isNewest):
		return formatVersion
	}
	return alignedVersion
}
