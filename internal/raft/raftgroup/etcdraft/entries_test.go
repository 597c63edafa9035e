package etcdraft

import (
	"bytes"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"
)

func TestForgetDataKeepsOnlyTheSizes(t *testing.T) {
	for _, c := range []struct {
		typ    pb.EntryType
		size   int
		forgot bool
	}{
		{pb.EntryNormal, 100, true},
		{pb.EntryNormal, 2 * MaxUnreported, true},
		{pb.EntryNormal, MaxCommittedReady + 1, false},
		{pb.EntryConfChangeV2, 100, false},
	} {
		e := new(EntryBuf).Set(c.typ, 1, 1, bytes.Repeat([]byte{1}, c.size))
		ForgetData([]*pb.Message{{Entries: []*pb.Entry{e}}})
		if len(e.GetData()) != c.size || (e.GetData()[0] == 0) != c.forgot {
			t.Errorf("%+v: %d bytes, which begin with %d", c, len(e.GetData()), e.GetData()[0])
		}
	}
}
