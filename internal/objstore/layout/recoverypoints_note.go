package layout

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"chronik/internal/base/codec"
	"chronik/internal/base/crc"
	"chronik/internal/base/ident"
	"chronik/internal/objstore/bucket"
)

// A note has the name
//
//	<cluster id>/moments/<moment>-<node>-<groups>-<total>-<every>-<keep>
//
// with decimal numbers, and times in milliseconds. So one listing shows all recovery points. Its bytes, big-endian:
//
//	0  8  magic "chronmom"
//	8  1  version, 1
//	9  4  number of groups; each, by id: 8 group id, 8 index of its snapshot
//	L-4   CRC-32C of everything before it
const (
	recoveryPointsDir = "moments/"
	noteMagic         = "chronmom"
	noteVersion       = 1
	// maxNoteNumber limits the numbers of a name, so that milliseconds fit into a time.Duration.
	maxNoteNumber = 1 << 43
)

// Note is one node's share of a recovery point. A listing of backups cannot distinguish an idle group from one whose
// upload has failed, so each node writes a note after the uploads of each recovery point.
type Note struct {
	// At is the recovery point, a multiple of Every.
	At   time.Time
	Node ident.NodeID
	// Every is the distance of the recovery points, and Keep is object_store.keep.
	Every, Keep time.Duration
	// Total is the number of groups in the node's metadata at the recovery point, the metadata group included.
	Total int
	// RaftGroups has the groups that the node led and whose state of the recovery point is in the store, also the
	// unchanged ones. The value is the index of the backup with that state, or 0 for a group that is empty and has no
	// backup.
	RaftGroups map[ident.RaftGroupID]ident.Index
}

// NoteRecoveryPoint stores a note. A node may store a second one for the same recovery point, with more groups.
func (c *Cluster) NoteRecoveryPoint(ctx context.Context, n Note) error {
	name := fmt.Sprintf("%s%d-%d-%d-%d-%d-%d", c.recoveryPointsDir(), n.At.UnixMilli(), n.Node,
		len(n.RaftGroups), n.Total,
		max(n.Every.Milliseconds(), 1), min(n.Keep.Milliseconds(), maxNoteNumber))
	return c.b.Put(ctx, name, encodeNote(n.RaftGroups))
}

func (c *Cluster) recoveryPointsDir() string { return c.id + "/" + recoveryPointsDir }

// listedNote is a note as a listing shows it. Its RaftGroups are not read yet.
type listedNote struct {
	Note
	bucket.Object
	groups int
	// clock is set by markMisdated.
	clock clockError
}

func parseNoteName(o bucket.Object) (listedNote, bool) {
	var v [6]int64
	parts := strings.SplitN(o.Name[strings.LastIndexByte(o.Name, '/')+1:], "-", len(v))
	for i, p := range parts {
		n, err := strconv.ParseInt(p, 10, 64)
		if err != nil || n < 0 || n > maxNoteNumber {
			return listedNote{}, false
		}
		v[i] = n
	}
	n := Note{
		At: time.UnixMilli(v[0]).UTC(), Node: ident.NodeID(v[1]), Total: int(v[3]),
		Every: time.Duration(v[4]) * time.Millisecond, Keep: time.Duration(v[5]) * time.Millisecond,
	}
	return listedNote{Note: n, Object: o, groups: int(v[2])}, len(parts) == len(v) && n.Every > 0
}

func encodeNote(groups map[ident.RaftGroupID]ident.Index) []byte {
	be := binary.BigEndian
	b := be.AppendUint32(append([]byte(noteMagic), noteVersion), uint32(len(groups)))
	for _, g := range slices.Sorted(maps.Keys(groups)) {
		b = be.AppendUint64(be.AppendUint64(b, uint64(g)), uint64(groups[g]))
	}
	return be.AppendUint32(b, crc.Sum(b))
}

func decodeNote(b []byte) (map[ident.RaftGroupID]ident.Index, error) {
	r := codec.NewReader(b, ErrCorrupt)
	r.Magic(noteMagic)
	r.Version(noteVersion)
	groups := map[ident.RaftGroupID]ident.Index{}
	for range r.Count32(16, "groups") {
		g := ident.RaftGroupID(r.U64("group"))
		groups[g] = ident.Index(r.U64("index"))
	}
	at := r.Offset()
	if sum := r.U32("checksum"); !r.Failed() && sum != crc.Sum(b[:at]) {
		r.Fail(at, "wrong checksum")
	}
	return groups, r.End()
}

// readNote returns the groups of a note. A note that is corrupt or gone has none, so its groups count as missing.
func (c *Cluster) readNote(ctx context.Context, n listedNote) (map[ident.RaftGroupID]ident.Index, error) {
	b := make([]byte, min(max(n.Size, 0), bucket.MaxObjectBytes))
	k, err := c.b.ReadAt(ctx, n.Name, b, 0)
	if err != nil && !errors.Is(err, bucket.ErrNotFound) {
		return nil, err
	}
	groups, err := decodeNote(b[:k])
	if errors.Is(err, codec.ErrNewer) {
		return nil, fmt.Errorf("object store %s: %s: %w", c.b, n.Name, err)
	}
	if err != nil {
		clear(groups)
	}
	return groups, nil
}
