//go:build integration

package integration

import (
	"errors"
	"strings"

	"chronik/internal/objstore/bucket/buckettest"
)

// failSegmentWrites makes all writes of remote segments fail.
func failSegmentWrites(store *buckettest.Mem) {
	store.Fault(func(op buckettest.Op, name string) error {
		if (op == buckettest.OpCopy || op == buckettest.OpPut) && strings.Contains(name, "/segments/") {
			return errors.New("held by the test")
		}
		return nil
	})
}
