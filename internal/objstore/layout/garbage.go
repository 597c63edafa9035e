package layout

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"chronik/internal/base/codec"
	"chronik/internal/base/crc"
	"chronik/internal/base/ident"
	"chronik/internal/objstore/bucket"
)

// A garbage list has the name waste/<hash>. Its bytes, big-endian:
//
//	 0  8  magic "chronwst"
//	 8  1  version, 1
//	 9  8  index of the confirmed leader's state, or a higher one
//	17  8  the store's date of the pass, Unix milliseconds; it makes the name unique
//	25  4  number of names; each: 1 length, then "objects/<SHA-256>" or "segments/<folder>"
//	L-4    CRC-32C of everything before it
const (
	garbageMagic   = "chronwst"
	garbageVersion = 1
	// maxGarbageNames keeps a list below the size limit of an object. The next pass lists the rest.
	maxGarbageNames = 200_000
	// MaxGarbageNameBytes limits a name on a garbage list.
	MaxGarbageNameBytes = 255
)

// GarbageList has the names that neither the state nor the newest backups needed at its date.
type GarbageList struct {
	bucket.Object
	Index ident.Index
	Names []string
}

func encodeGarbage(index ident.Index, at time.Time, garbage []string) []byte {
	be := binary.BigEndian
	b := be.AppendUint64(append([]byte(garbageMagic), garbageVersion), uint64(index))
	b = be.AppendUint32(be.AppendUint64(b, uint64(at.UnixMilli())), uint32(len(garbage)))
	for _, name := range garbage {
		b = append(append(b, byte(len(name))), name...)
	}
	return be.AppendUint32(b, crc.Sum(b))
}

func decodeGarbage(b []byte) (GarbageList, error) {
	r := codec.NewReader(b, ErrCorrupt)
	r.Magic(garbageMagic)
	r.Version(garbageVersion)
	l := GarbageList{Index: ident.Index(r.U64("index"))}
	r.U64("date")
	for range r.Count32(1+len(ObjectsDir), "names") {
		l.Names = append(l.Names, string(r.Bytes8("name")))
	}
	at := r.Offset()
	if sum := r.U32("checksum"); !r.Failed() && sum != crc.Sum(b[:at]) {
		r.Fail(at, "wrong checksum")
	}
	return l, r.End()
}

// PutGarbageList stores a list with as many of the sorted names as fit. now is the time of the store.
func (cl *Claim) PutGarbageList(ctx context.Context, index ident.Index, now time.Time, names []string) error {
	b := encodeGarbage(index, now, names[:min(len(names), maxGarbageNames)])
	sum := sha256.Sum256(b)
	name := fmt.Sprintf("%s%s%x", cl.Cluster.GroupDir(cl.RaftGroup), GarbageDir, sum[:refHashBytes])
	return cl.Cluster.b.Put(ctx, name, b)
}

// ReadGarbageList reads a list of a Listing. One that is corrupt or gone has no names.
func (c *Cluster) ReadGarbageList(ctx context.Context, o bucket.Object) (GarbageList, error) {
	b, err := c.readListed(ctx, o)
	if err != nil {
		return GarbageList{}, err
	}
	l, err := decodeGarbage(b)
	if errors.Is(err, codec.ErrNewer) {
		return GarbageList{}, fmt.Errorf("object store %s: %s: %w", c.b, o.Name, err)
	}
	if err != nil {
		l = GarbageList{}
	}
	l.Object = o
	return l, nil
}
