package raftgroup

import (
	"reflect"
	"testing"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/raft/raftlog"
)

// FuzzSpec takes bytes for a replica's creation record.
func FuzzSpec(f *testing.F) {
	testkit.AddCorpus(f)
	for _, s := range []Spec{
		{Group: 2, Replica: 5, Name: "orders-0", Key: "orders-0", Topic: "orders", Kind: 1},
		{Group: 1, Replica: 11, Name: "meta", Key: "meta", Topic: "meta", Members: members(3), Priority: true},
	} {
		c, err := s.Creation()
		if err != nil {
			f.Fatal(err)
		}
		f.Add(uint64(c.Group), uint64(c.Replica), c.Info)
	}
	f.Fuzz(func(t *testing.T, group, replica uint64, info []byte) {
		defer testkit.Bound(t, len(info))()
		s, err := specOf(raftlog.Creation{
			Group: ident.RaftGroupID(group), Replica: ident.ReplicaID(replica), Info: info,
		})
		if err != nil {
			return
		}
		c, err := s.Creation()
		if err != nil {
			t.Fatal(err)
		}
		again, err := specOf(c)
		if len(s.Members) == 0 {
			s.Members, again.Members = nil, nil
		}
		if err != nil || !reflect.DeepEqual(again, s) {
			t.Fatalf("%+v became %+v, %v", s, again, err)
		}
	})
}
