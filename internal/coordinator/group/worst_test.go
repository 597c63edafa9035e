package group

import (
	"encoding/binary"
	"strconv"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/coordinator/group/nextgen"
	"chronik/internal/coordinator/group/topology"
	"chronik/internal/coordinator/shard"
	"chronik/internal/storage/txnmarker"
)

// TestWorstInputs: 1 MiB of a stranger or a disk takes no more than its share of memory.
func TestWorstInputs(t *testing.T) {
	uv := func(n int) string { return string(binary.AppendUvarint(nil, uint64(n))) }
	head := func(k entryKind) string { return string(shard.NewEntry(k, 1)) }
	const mib = testkit.MaxInput
	group := func(members int) string {
		b := appendGroup(nil, &Group{ID: "g", Version: 1})
		return string(b[:len(b)-1]) + uv(members)
	}
	member := string(make([]byte, 8))
	distinct, commits := []byte{}, 0
	for ; len(distinct)+64 < mib; commits++ {
		distinct = append(binary.AppendVarint(append(distinct, 0), int64(commits)), 2, 0, 0, 0)
	}
	distinct = append([]byte(uv(commits)), distinct...)
	n := 0
	offsets := []byte{}
	for ; len(offsets)+32 < mib; n++ {
		offsets = append(binary.AppendVarint(append(offsets, 1, 'g', 0), int64(n)), 2, 0, 0, 2, 0)
	}
	open := txnmarker.TxnRef{Number: txnmarker.Number{Term: 1, Index: 1}}
	txn := string(encodeTxnCommit(1, &txnCommit{txnRef: open, generation: -1, group: "g"}))
	txn = txn[:len(txn)-1]
	markers := encodeMarkers(1, nil)
	for i := range (mib - 14) / txnmarker.MarkerSize {
		markers = txnmarker.Marker{TxnRef: open, ProducerID: int64(i)}.Append(markers)
	}
	binary.BigEndian.PutUint32(markers[shard.HeaderBytes:], (mib-14)/txnmarker.MarkerSize)
	ended := []byte{}
	ids := 0
	for ; len(ended)+32 < mib; ids++ {
		ended = append(binary.BigEndian.AppendUint64(ended, uint64(ids)), 0, 1, 1, 0)
	}
	one := string(binary.BigEndian.AppendUint16(open.Append([]byte("\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x01")),
		0))
	pending := []byte{}
	held := 0
	for ; len(pending)+96 < mib; held++ {
		pending = append(binary.AppendVarint(append(pending, 1, 'g', 0), int64(held)),
			"\x02\x00\x00\x02\x00\x00\x00\x00\x00\x00\x00\x00\x00"...)
	}
	testkit.Worst(t, map[string][]byte{
		"subtopologies":    manySubtopologies(),
		"commits":          testkit.Fill(head(kindCommit)+"\x01g"+uv((mib-16)/6), "\x00\x00\x00\x00\x00\x00", ""),
		"distinct commits": append([]byte(head(kindCommit)+"\x01g"), distinct...),
		"deleted offsets":  testkit.Fill(head(kindDeleteOffsets)+uv((mib-16)/4), "\x00\x00\x00\x00", ""),
		"members":          testkit.Fill(head(kindPutGroup)+group((mib-64)/8), member, ""),
		"state members":    testkit.Fill(stateMagic+"1\x00\x01\x00"+group((mib-64)/8), member, stateEnd),
		"state offsets":    []byte(stateMagic + "1\x00\x00" + uv(n) + string(offsets) + stateEnd),
		"pending offsets":  append([]byte(txn), distinct...),
		"markers":          markers,
		"forgotten":        testkit.Fill(head(kindForget)+uv((mib-16)/10), string(make([]byte, 10)), ""),
		"state producers":  []byte(stateMagic + "2\x00\x00\x00" + uv(ids) + "\x00" + string(ended) + stateEnd),
		"state pending":    []byte(stateMagic + "2\x00\x00\x00\x01" + uv(held) + one + string(pending) + stateEnd),
		"subscription":     testkit.Fill("\x00\x00\x00\x07\xff\xf0", "\x00\x00", ""),
	},
		func(b []byte) { _ = newState().apply(b) },
		func(b []byte) { _, _ = readState(b) },
		func(b []byte) { _, _ = subscribedTopics(b) },
	)
}

// manySubtopologies returns the entry of a Streams group with almost 1 MiB of small subtopologies.
func manySubtopologies() []byte {
	t := &topology.Topology{}
	for i := range testkit.MaxInput / 18 {
		id := strconv.Itoa(i)
		t.Subtopologies = append(t.Subtopologies, topology.Subtopology{ID: id, Sources: []string{id}})
	}
	g := nextgen.New("g", nextgen.Streams, 0)
	g.Version, g.Topology = 1, nextgen.NewTopology(t)
	return encodeChange(1, g.Whole())
}
