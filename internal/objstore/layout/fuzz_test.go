package layout

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/bucket/buckettest"
)

// FuzzNames lists an object store with any names. Only names of this package count, the name of a manifest
// gives its Ref, and only a claim of a higher term deposes a leader.
func FuzzNames(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add("groups/7/manifests/"+refName(5, 3, make([]byte, refHashBytes)), "c")
	f.Add("groups/7/terms/0000000000000009", "c")
	f.Add("groups/7/terms/+9", "c")
	f.Add("groups/007/manifests/x-y-z", "c")
	f.Fuzz(func(t *testing.T, name, id string) {
		defer testkit.Bound(t, len(name)+len(id))()
		if r, ok := parseRef(bucket.Object{Name: name}); ok {
			at := strings.LastIndexByte(name, '/') + 1
			if head := fmt.Sprintf("%016x-%016x-", uint64(r.Index),
				uint64(r.LeaderTerm)); !strings.EqualFold(name[at:at+len(head)], head) {
				t.Fatalf("%q: %+v", name, r)
			}
		}
		if !validCluster(id) {
			return
		}
		b := buckettest.NewMem()
		if err := b.Put(t.Context(), id+"/"+name, []byte("x")); err != nil {
			return // no bucket has such names
		}
		c := &Cluster{b: b, id: id}
		for _, g := range testkit.Must(c.RaftGroups(t.Context())) {
			testkit.Must(c.Backups(t.Context(), g))
		}
		for node := range testkit.Must(c.MarkDates(t.Context())) {
			if node <= 0 {
				t.Fatalf("%q is the mark of node %d", name, node)
			}
		}
		checkClaims(t, c, name)
	})
}

func checkClaims(t *testing.T, c *Cluster, name string) {
	t.Helper()
	cl := &Claim{Cluster: c, RaftGroup: 7, Term: 1 << 40}
	l, err := cl.List(t.Context())
	lower := l.OldClaims
	if err != nil && !errors.Is(err, ErrDeposed) {
		t.Fatal(err)
	}
	dir := c.GroupDir(ident.RaftGroupID(7)) + TermsDir
	if (err != nil || len(lower) > 0) && !strings.HasPrefix(c.id+"/"+name, dir) {
		t.Fatalf("%q counts as a claim: %v %v", name, lower, err)
	}
}
