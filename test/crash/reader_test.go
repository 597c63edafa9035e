package crash

import (
	"errors"
	"fmt"

	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/objstore/bucket"
	"chronik/test/check/offline"
)

// read reads a node's disk in the same way as a starting node, but without a node. It changes
// mem, which must be a clone for it alone. store has the remote segments, and may be nil.
func read(node ident.NodeID, mem *vfs.MemFS, store bucket.Bucket) offline.Holding {
	return offline.Read(mem, offline.Options{
		Node: node, Dir: dataDir, Topic: topic, FileBytes: fileBytes,
		MaxBytes: logBytes, Store: store,
	})
}

// verdictOf returns the damage to the disks of a cluster after these records were
// acknowledged: each must be on a majority of them, at its offset.
func verdictOf(left []*vfs.MemFS, acks []acked) error { return verdictWith(nil, left, acks) }

// verdictWith is verdictOf for a tiered topic. A disk also holds the records of the remote segments that it names.
func verdictWith(store bucket.Bucket, left []*vfs.MemFS, acks []acked) error {
	var held []map[offline.Place]string
	var lost []error
	for i, mem := range left {
		h := read(ident.NodeID(i+1), mem, store)
		held = append(held, h.Records)
		lost = append(lost, h.Lost...)
	}
	wrong := 0
	var first acked
	for _, a := range acks {
		n := 0
		for _, h := range held {
			if h[offline.Place{Partition: a.partition, Offset: a.offset}] == a.value {
				n++
			}
		}
		if n <= len(left)/2 {
			if wrong == 0 {
				first = a
			}
			wrong++
		}
	}
	if wrong == 0 && len(lost) == 0 {
		return nil
	}
	return &loss{records: wrong, of: len(acks), first: first, replicas: lost}
}

// loss is the damage after a power cut.
type loss struct {
	records, of int // acknowledged records that are not on a majority of the disks
	first       acked
	replicas    []error // replicas that cannot be opened, on their own or because their disk cannot be read
}

func (l *loss) Error() string {
	return fmt.Sprintf("%d of %d acknowledged records are not on a majority of the disks, the first at offset %d of "+
		"partition %d: %.40s (%v)",
		l.records, l.of, l.first.offset, l.first.partition, l.first.value, errors.Join(l.replicas...))
}
