//go:build integration

package integration

import (
	"testing"
	"time"

	"chronik/internal/objstore/bucket/buckettest"
)

// The time of the deletion is too short for an upload of each partition.
func TestDeletionSavesNewRecordsFirst(t *testing.T) {
	withShop(t, 1, func(s *shop) {
		s.create("wide", 250)
		for p := int32(9); p < 250; p += 20 {
			s.write("wide", p, 1)
		}
		s.store.Fault(func(buckettest.Op, string) error {
			time.Sleep(30 * time.Millisecond)
			return nil
		})
		if warning := s.deleteWithin("wide", 30_000); warning != "" {
			s.t.Error(warning)
		}
	})
}
