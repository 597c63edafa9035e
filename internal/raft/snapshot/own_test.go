package snapshot

import (
	"bytes"
	"context"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/testkit"
)

// TestUploadsAreUnderTheRateLimit: uploads and transfers share the rate limit.
func TestUploadsAreUnderTheRateLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		files := tree{"0.log": testkit.Noise(1, ChunkBytes+100)}
		g := newRig(t, files, "0.log")
		s := NewServer(ServerOptions{FS: g.srcFS, MaxBytesPerSecond: 100 << 10})
		defer func() { testkit.NoErr(t, s.Close()) }()
		began := time.Now()
		buf := make([]byte, ChunkBytes)
		testkit.NoErr(t, s.ReadOwn(testReplica, srcDir, "0.log", buf, 100))
		testkit.NoErr(t, s.Pace(t.Context(), len(buf)))
		if took := time.Since(began); took < 8*time.Second || !bytes.Equal(buf, files["0.log"][100:]) {
			t.Fatalf("1 MiB at 100 KiB/s took %v", took)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		testkit.WantErr(t, s.Pace(ctx, len(buf)), context.DeadlineExceeded)
	})
}
