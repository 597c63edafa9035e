//go:build integration

package main

import (
	"os"
	"syscall"
)

const (
	fewFilesEvery = 3 // seeds
	// fewFiles is the limit of open files in these seeds. It leaves the segments about eight. Connections do not count
	// against it, but the node takes them into account.
	fewFiles = 64
	// This counter is in the result of every run, so that a sweep notices if it stays 0.
	opensRefused = "opens that found no file descriptor"
)

// chooseFileLimit returns the limit of open files that the nodes have and know of, or 0.
func (w *world) chooseFileLimit() int {
	if w.has("few-files", fewFilesEvery) {
		return fewFiles
	}
	return 0
}

// takeFiles leaves the running node so many free file descriptors, as if clients had taken the others. A negative
// number gives them back.
func (d *disk) takeFiles(free int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if m := d.runs; m != nil {
		m.lowered = 0
		if free >= 0 {
			m.lowered = max(1, m.open+free)
		}
	}
}

// takeDescriptor counts a file that is about to be opened. closeDescriptor must follow, unless it fails.
func (m *mount) takeDescriptor(name string) error {
	m.d.mu.Lock()
	defer m.d.mu.Unlock()
	for _, limit := range []int{m.d.w.fileLimit, m.lowered} {
		if limit > 0 && m.open >= limit {
			m.d.w.count(opensRefused, 1)
			return &os.PathError{Op: "open", Path: name, Err: syscall.EMFILE}
		}
	}
	m.open++
	return nil
}

func (m *mount) closeDescriptor() {
	m.d.mu.Lock()
	defer m.d.mu.Unlock()
	m.open--
}

// Close gives the file descriptor back.
func (f *file) Close() error {
	if !f.closed.Swap(true) {
		f.m.closeDescriptor()
	}
	return f.File.Close()
}
