package layout

import (
	"strings"
	"testing"

	"chronik/internal/cluster/identity"
	"chronik/internal/objstore/bucket"
)

// TestNamesFit: the longest name fits into a key of S3 with the longest prefix.
func TestNamesFit(t *testing.T) {
	c := &Cluster{id: identity.NewClusterID()}
	const most = 1<<64 - 1
	for _, name := range []string{
		c.objectName(most, Sum{}),
		c.groupDir(most) + manifestsDir + refName(most, most, make([]byte, refHashBytes)),
		(&Claim{c: c, group: most}).name(draftsDir, most),
	} {
		if key := strings.Repeat("p", bucket.MaxPrefixBytes) + "/" + name; len(key) > 1024 {
			t.Errorf("a key of %d bytes: %s", len(key), name)
		}
	}
}
