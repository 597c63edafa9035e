package harness

import (
	"testing"

	"chronik/internal/bucket"
	"chronik/internal/bucket/buckettest"
	"chronik/internal/testkit"
)

// TestStore checks that the S3 client sees a bucket in a Store, with and without credentials.
func TestStore(t *testing.T) {
	for _, key := range []string{"", "key"} {
		t.Setenv("HOME", t.TempDir())
		t.Setenv("AWS_ACCESS_KEY_ID", key)
		t.Setenv("AWS_SECRET_ACCESS_KEY", key)
		buckettest.Run(t, testkit.Must(bucket.Open(NewStore(t).URL, bucket.Options{})))
	}
}
