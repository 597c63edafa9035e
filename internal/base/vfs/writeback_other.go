//go:build !linux

package vfs

// StartWriteBack does nothing: only Linux can start a write without waiting for its end.
func StartWriteBack(File, int64, int64) {}
