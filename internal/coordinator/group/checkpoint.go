package group

import (
	"bufio"
	"encoding/binary"
	"io"

	"chronik/internal/base/codec"
	"chronik/internal/coordinator/group/nextgen"
	"chronik/internal/storage/txnmarker"
)

// A shard's encoded state (docs/internals/formats/group.md); checksum and compression are
// the checkpoint's.
//
//	"CHRKGRP1"
//	varint nowMs, uvarint groups, uvarint offsets
//	each group with metadata, by id: as in an entry
//	each offset, by group, topic, partition: group, topic, partition, offset,
//	  leader epoch, metadata, commit time, expiry
//	"END"
//
// Before "END", version 2 has these, too:
//
//	uvarint producers, uvarint pending offsets
//	each producer, by id: id, time, last ended number, whether a transaction is open, its TxnRef, the producer's epoch
//	each pending offset, by group, topic, partition and age: as above, then its producer
//
// Version 3 has the part of version 2, perhaps without producers, and then these:
//
//	uvarint consumer groups that follow the source of a mirror
//	the id of each, in order
//
// Version 4 has the part of version 3, perhaps without groups, and then these:
//
//	uvarint next-generation groups
//	each, by id: as in an entry with the whole group
//	uvarint partitions with share-partition state of share groups
//	each, by group and partition: group, partition, share-partition state
//
// Version 5 has the parts of version 4, also with Streams groups and failed records. No lower one is written.
//
// A shard with bindings has version 6. It has the parts of version 4, and then these:
//
//	uvarint bindings
//	each, by group and topic: group, topic, topic id, first Raft group, whether it holds in any copy, partitions
const (
	stateMagic   = "CHRKGRP" // the version follows as a digit
	stateVersion = 6
	stateEnd     = "END"
)

// WriteTo writes the encoding. Equal states have equal bytes.
func (s *state) WriteTo(w io.Writer) (int64, error) {
	bw := bufio.NewWriterSize(w, 64<<10)
	total := int64(0)
	put := func(b []byte) bool { // after an error bw accepts nothing more, and Flush returns the error
		n, err := bw.Write(b)
		total += int64(n)
		return err == nil
	}
	metas := 0
	var followed []string
	var nextGen []*nextgen.Group
	s.groups.Scan(func(id string, g *groupState) bool {
		if g.meta != nil {
			metas++
		}
		if g.followed {
			followed = append(followed, id)
		}
		if g.nextGen != nil {
			nextGen = append(nextGen, g.nextGen)
		}
		return true
	})
	version := byte('5')
	if s.bindings.Len() > 0 {
		version = '6'
	}
	b := binary.AppendVarint(append([]byte(stateMagic), version), s.nowMs)
	b = binary.AppendUvarint(b, uint64(metas))
	put(binary.AppendUvarint(b, uint64(s.offsets.Len())))
	s.groups.Scan(func(_ string, g *groupState) bool {
		return g.meta == nil || put(appendGroup(b[:0], g.meta))
	})
	s.offsets.Scan(func(key string, o *Offset) bool {
		b = appendOffset(b[:0], key, o)
		return put(b)
	})
	s.writeTransactions(put)
	put(binary.AppendUvarint(b[:0], uint64(len(followed))))
	for _, id := range followed {
		put(codec.AppendBytes(b[:0], id))
	}
	put(binary.AppendUvarint(b[:0], uint64(len(nextGen))))
	for _, g := range nextGen {
		put(g.Whole().Append(b[:0]))
	}
	s.writeShareState(put)
	if version >= '6' {
		s.writeBindings(put)
	}
	put([]byte(stateEnd))
	return total, bw.Flush()
}

// writeTransactions writes the part of version 2 with put, which returns false after an error.
func (s *state) writeTransactions(put func([]byte) bool) {
	b := binary.AppendUvarint(nil, uint64(s.producers.Len()))
	put(binary.AppendUvarint(b, uint64(s.pendingOf.Len())))
	s.producers.Scan(func(id int64, p *producer) bool {
		b = binary.AppendVarint(binary.BigEndian.AppendUint64(b[:0], uint64(id)), p.activeMs)
		b = appendNumber(b, p.ended)
		if p.open.IsZero() {
			b = append(b, 0)
		} else {
			b = binary.BigEndian.AppendUint16(p.open.Append(append(b, 1)), uint16(p.epoch))
		}
		return put(b)
	})
	s.pending.Scan(func(key string, ps []pendingOffset) bool {
		for _, p := range ps {
			b = binary.BigEndian.AppendUint64(appendOffset(b[:0], key, p.offset), uint64(p.producer))
			if !put(b) {
				return false
			}
		}
		return true
	})
}

func appendOffset(b []byte, key string, o *Offset) []byte {
	k := decodeKey(key)
	b = codec.AppendBytes(b, k.group)
	b = codec.AppendBytes(b, k.topic)
	b = binary.AppendVarint(b, int64(k.partition))
	b = binary.AppendVarint(b, o.Offset)
	b = binary.AppendVarint(b, int64(o.LeaderEpoch))
	b = codec.AppendBytes(b, o.Metadata)
	b = binary.AppendVarint(b, o.CommitMs)
	return binary.AppendVarint(b, o.ExpireMs)
}

// readState reads the encoding of WriteTo. Errors wrap ErrCorrupt and name the byte.
func readState(blob []byte) (*state, error) {
	r := newReader(blob)
	r.Magic(stateMagic)
	at := r.Offset()
	version := r.U8("version")
	if (version < '1' || version > '0'+stateVersion) && !r.Failed() {
		if err := codec.CheckVersion(int(version)-'0', stateVersion); err != nil {
			r.Fail(at, "%w", err)
		}
	}
	s := newState()
	s.nowMs = r.Varint("time")
	groups, offsets := r.Uvarint("number of groups"), r.Uvarint("number of offsets")
	for range groups {
		at := r.Offset()
		g := readGroup(&r)
		if s.group(g.ID) != nil {
			r.Fail(at, "the group %q is named twice", g.ID)
		}
		if r.Failed() {
			return nil, r.Err()
		}
		s.groups.Set(g.ID, &groupState{meta: g})
	}
	var last offsetKey
	for range offsets {
		at := r.Offset()
		k, o := readOffset(&r, last)
		if r.Failed() {
			return nil, r.Err()
		}
		if _, twice := s.offsets.Set(k.encode(), o); twice {
			r.Fail(at, "an offset of %s-%d is named twice", k.topic, k.partition)
			return nil, r.Err()
		}
		s.count(k.group, 1, 0)
		last = k
	}
	if version >= '2' {
		s.readTransactions(&r, version)
	}
	if version >= '3' {
		s.readFollowed(&r, version)
	}
	if version >= '4' {
		s.readNextGen(&r)
		s.readShareState(&r)
	}
	if version >= '6' {
		s.readBindings(&r)
	}
	r.Magic(stateEnd)
	if err := r.End(); err != nil {
		return nil, err
	}
	return s, nil
}

// readOffset reads one offset. It reuses the names of the offset before, to save memory.
func readOffset(r *reader, last offsetKey) (offsetKey, *Offset) {
	k := last
	if g := r.BytesUvarint(maxString, "group"); string(g) != last.group {
		k.group = string(g)
	}
	if t := r.BytesUvarint(maxString, "topic"); string(t) != last.topic {
		k.topic = string(t)
	}
	k.partition = r.int32("partition")
	return k, &Offset{
		Offset: r.Varint("offset"), LeaderEpoch: r.int32("leader epoch"), Metadata: r.str("metadata"),
		CommitMs: r.Varint("commit time"), ExpireMs: r.Varint("expiry"),
	}
}

// readTransactions reads the part of version 2.
func (s *state) readTransactions(r *reader, version byte) {
	at := r.Offset()
	producers, pending := r.Uvarint("number of producers"), r.Uvarint("number of pending offsets")
	if producers == 0 && version == '2' {
		r.Fail(at, "version 2 without producers")
	}
	last := int64(-1)
	for range producers {
		at = r.Offset()
		id, p := int64(r.U64("producer id")), &producer{activeMs: r.Varint("time"), ended: readNumber(r)}
		switch open := r.U8("open"); open {
		case 0:
		case 1:
			p.open, p.epoch = txnmarker.Read(&r.Reader), int16(r.U16("producer epoch"))
		default:
			r.Fail(at, "producer %d is %d", id, open)
		}
		if id <= last || p.epoch < 0 || (p.open.IsZero() && p.ended.IsZero()) {
			r.Fail(at, "producer %d after %d: %+v", id, last, *p)
		}
		if r.Failed() {
			return
		}
		s.producers.Set(id, p)
		last = id
	}
	var before offsetKey
	for range pending {
		at = r.Offset()
		k, o := readOffset(r, before)
		id := int64(r.U64("producer id"))
		key := k.encode()
		if p, ok := s.producers.Get(id); !ok || p.open.IsZero() || s.pendingOf.Value(producerKey(id, key)) {
			r.Fail(at, "a pending offset of producer %d for %s-%d", id, k.topic, k.partition)
		}
		if r.Failed() {
			return
		}
		ps, had := s.pending.Get(key)
		s.pending.Set(key, append(ps, pendingOffset{id, o})) // no clone has this list yet
		s.pendingOf.Set(producerKey(id, key), true)
		if !had {
			s.count(k.group, 0, 1)
		}
		before = k
	}
}

// readFollowed reads the part of version 3.
func (s *state) readFollowed(r *reader, version byte) {
	at, last := r.Offset(), ""
	n := r.CountUvarint(1, "number of followed groups")
	if n == 0 && version == '3' {
		r.Fail(at, "version 3 without followed groups")
	}
	for i := range n {
		at = r.Offset()
		id := r.str("followed group")
		if (i > 0 && id <= last) || !s.markFollowed(id) {
			r.Fail(at, "the followed group %q is out of order, has no offsets, or is in use", id)
		}
		last = id
	}
}
