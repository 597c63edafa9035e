package txn

// sizeOf estimates the heap of a transactional id. Its text is in the key and in the value.
func sizeOf(id string) int64 { return int64(256 + 2*len(id)) }

// Bytes estimates the memory of the shard's transactional ids, also on a follower.
func (c *Coordinator) Bytes() int64 {
	c.sm.mu.RLock()
	defer c.sm.mu.RUnlock()
	return c.sm.st.bytes
}

// BytesIfNew returns the memory that a new transactional id will take. It returns 0 if the id exists, or if the
// Coordinator does not serve.
func (c *Coordinator) BytesIfNew(id string) (bytes int64) {
	c.shard.Do(func() {
		if c.shard.Err() == nil && c.sm.Txn(id) == nil {
			bytes = sizeOf(id)
		}
	})
	return bytes
}
