package record

// Filler returns an empty batch of size bytes for the offsets from from up to to. It takes the place of deleted batches
// in a file, and has no leader epoch. ok is false if one batch cannot have that size or so many offsets.
func Filler(from, to int64, size int) (b []byte, ok bool) {
	if size < HeaderSize || to <= from || to-from > maxOffsetDelta+1 {
		return nil, false
	}
	b = make([]byte, size)
	emptyHeader(from, to, -1).put(b)
	return b, true
}

// IsFiller reports whether Filler has made the batch.
func (b Batch) IsFiller() bool { return b.NumRecords() == 0 && b.PartitionLeaderEpoch() == -1 }
