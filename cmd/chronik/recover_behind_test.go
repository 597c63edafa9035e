package main

import (
	"strings"
	"testing"
	"time"

	"chronik/internal/objstore/restore"
)

// The age of the newest snapshot does not hold for the groups that the newest restore point lacks.
func TestRestoreNamesGroupsThatAreBehind(t *testing.T) {
	var out strings.Builder
	now := time.Now()
	printKept(&out, &restore.Report{BackupAt: now, Behind: []string{"orders-0", "orders-3"}}, now)
	if got := out.String(); !strings.Contains(got, "lacks 2 groups") || !strings.Contains(got, "orders-0, orders-3") {
		t.Errorf("got %q", got)
	}
}
