package staging

import (
	"errors"
	"slices"
	"testing"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/metadata"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/bucket/buckettest"
)

var stagingID = ident.StagingID("12345678x")

func guarded(t *testing.T, cluster string, names ...string) (*buckettest.Mem, bucket.Bucket) {
	store := buckettest.NewMem()
	for _, name := range names {
		testkit.NoErr(t, store.Put(t.Context(), name, []byte(name)))
	}
	img := &metadata.Image{ClusterID: cluster, Tiers: metadata.Tiers{Ancestors: []string{"parent", "older"}}}
	return store, Guard(store, func() *metadata.Image { return img })
}

func TestWrites(t *testing.T) {
	for cluster, want := range map[string]error{stagingID: ErrReadOnly, "": errUnknown, "ordinary": nil} {
		store, b := guarded(t, cluster, "parent/a")
		ctx := t.Context()
		for i, err := range []error{
			b.Create(ctx), b.Put(ctx, "own/a", nil), b.PutIfAbsent(ctx, "own/b", nil), b.Copy(ctx, "parent/a", "own/c"),
			b.Delete(ctx, "parent/a"),
		} {
			if !errors.Is(err, want) {
				t.Errorf("cluster %q, write %d: %v", cluster, i, err)
			}
		}
		if names := store.Names(""); want != nil && !slices.Equal(names, []string{"parent/a"}) {
			t.Errorf("cluster %q has left %v", cluster, names)
		}
	}
}

func TestReads(t *testing.T) {
	const segments, backup = "/groups/7/segments/", "/groups/7/manifests/1"
	_, b := guarded(t, stagingID, "parent/store", "parent"+segments+"a/0", "older"+segments+"b/0", "parent"+backup)
	for name, want := range map[string]string{
		stagingID + "/store":         "parent/store",
		stagingID + segments + "a/0": "parent" + segments + "a/0",
		stagingID + segments + "b/0": "older" + segments + "b/0",
		stagingID + segments + "c/0": "",
		stagingID + backup:           "",
		"parent" + backup:            "parent" + backup,
	} {
		p := make([]byte, 100)
		n, err := b.ReadAt(t.Context(), name, p, 0)
		if string(p[:n]) != want || errors.Is(err, bucket.ErrNotFound) != (want == "") {
			t.Errorf("%s: %q, %v", name, p[:n], err)
		}
	}

	var listed []string
	testkit.NoErr(t, b.List(t.Context(), stagingID+segments, func(o bucket.Object) error {
		listed = append(listed, o.Name)
		return nil
	}))
	if want := []string{stagingID + segments + "a/0", stagingID + segments + "b/0"}; !slices.Equal(listed, want) {
		t.Errorf("listed %v", listed)
	}
}
