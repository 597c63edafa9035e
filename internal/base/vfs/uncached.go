package vfs

// ReadUncached is ReadAt from the device, and leaves the page cache as it is. So it finds bytes that the device no
// longer returns as they were written. If the file system has no such reads, it reads through the cache.
func (k *BadBlocks) ReadUncached(f File, b []byte, off int64) (int, error) {
	n, _, err := k.readDirect(f, b, off, 0, 0)
	return n, err
}

// Reset forgets all failures, so that reads use the page cache again. Call it when the whole file is readable.
func (k *BadBlocks) Reset() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.known = nil
	k.cacheFailed.Store(false)
}
