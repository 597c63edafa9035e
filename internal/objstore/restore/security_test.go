package restore

import (
	"strings"
	"testing"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/raftgroup"
)

// TestDateOfUsers holds rule A24 of the design of security: the report has the date of the users and ACLs that were
// kept.
func TestDateOfUsers(t *testing.T) {
	cache := metadata.NewCache()
	sm := must(metadata.Open(cache)(nil, "", nil, nil))
	members := []metadata.GenesisMember{{Node: 1, DirectoryID: ident.NewDirectoryID(), Replica: 1}}
	k := &builder{img: cache.Image(), rep: &Report{}}
	k.dateUsers()
	if len(k.rep.Notes) > 0 {
		t.Errorf("without users: %q", k.rep.Notes)
	}
	at := time.Date(2026, 3, 1, 12, 30, 0, 0, time.UTC)
	superuser := true
	for i, cmd := range []metadata.Command{
		&metadata.Genesis{ClusterID: "c", Members: members, Coordinators: 1},
		&metadata.AlterUsers{
			Users:  []metadata.UserChange{{Name: "admin", Superuser: &superuser}},
			Secret: metadata.NewSecret(),
			At:     at.UnixMilli(),
		},
	} {
		res := must(sm.Apply([]raftgroup.Entry{{Index: ident.Index(i + 1), Data: must(metadata.Encode(cmd))}}))
		noErr(t, res[0].(*metadata.Reply).Err)
	}
	k.img = cache.Image()
	k.dateUsers()
	if len(k.rep.Notes) != 1 || !strings.Contains(k.rep.Notes[0], "2026-03-01 12:30:00 UTC") {
		t.Errorf("%q", k.rep.Notes)
	}
}
