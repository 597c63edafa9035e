package partition

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"hash/crc32"
	"slices"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/record"
)

// keptErasedState is a state of version 9, as release 0.11 writes it.
const keptErasedState = "09000000000000000000000000000000000000000000000001000000004000000000000000240c84" +
	"000000000005265c0080f10203040506070800000000000000000000000000000000"

func TestTokenIsPartOfTheState(t *testing.T) {
	const token = 0xf102030405060708
	fs := vfs.NewCrashableMem()
	sm := open(t, fs, "p", nil, nil)
	entry := encodeEntry(KindErased, 1, binary.BigEndian.AppendUint64(nil, token))
	testkit.Must(sm.Apply([]raftgroup.Entry{{Index: 1, Term: 1, Data: entry}}))
	if blob, _ := takeCheckpoint(t, sm); hex.EncodeToString(blob) != keptErasedState {
		t.Errorf("the state is %x", blob)
	}
	if st, err := ReadState(testkit.Must(hex.DecodeString(keptErasedState))); err != nil || st.Erased != token {
		t.Errorf("the kept state has the token %x: %v", st.Erased, err)
	}
}

// TestUnreadableBatchKeepsAnErasurePending: a mirror copies a batch whose checksum is right without reading it.
func TestUnreadableBatchKeepsAnErasurePending(t *testing.T) {
	p, r := newPartition(t)
	mustAppend(t, p, plain(t, 3, 1))
	unreadable := plain(t, 3, 1)
	const attributesEnd, crcAt = 22, 17
	unreadable[attributesEnd] |= byte(record.Gzip)
	binary.BigEndian.PutUint32(unreadable[crcAt:], crc32.Checksum(unreadable[crcAt+4:], crc32.MakeTable(crc32.Castagnoli)))
	r.index++
	testkit.Must(r.sm.Apply([]raftgroup.Entry{{Index: r.index, Term: 1, Data: encodeEntry(KindBatch, 1, unreadable)}}))

	f := &Filter{IDs: []string{"e"}, Token: 7, To: 6, Match: func(r record.Record, _ int32) int {
		return slices.Index([]string{"k1"}, string(r.Key))
	}}
	o := EraseOptions{HasRoom: func(int64) bool { return true }}
	err := p.Erase(t.Context(), f, o, func(Found) error { return nil })
	if err == nil || !strings.Contains(err.Error(), "the batch at offset 3 cannot be read") || p.Erased() != 0 {
		t.Fatalf("the partition has the token %d after: %v", p.Erased(), err)
	}

	read := testkit.Must(p.Read(3, 1<<20))
	defer read.Release()
	if found := testkit.Must(p.Find(t.Context(), f, nil)); found.Records[0] != 0 ||
		!bytes.HasSuffix(read.Data, unreadable[crcAt:]) {
		t.Errorf("%d readable records are left, or the other batch has changed", found.Records[0])
	}
}
