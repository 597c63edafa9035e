package replicastate

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"syscall"
	"testing"

	"chronik/internal/base/codec"
)

func TestBenignErrors(t *testing.T) {
	for cause, want := range map[error]bool{
		codec.ErrNewer: true, ErrMissedCompaction: true, syscall.EMFILE: true, syscall.ENFILE: true, syscall.ENOMEM: true,
		syscall.EIO: false, syscall.ENOSPC: false, ErrNoIntactCopy: false, errors.New("an unknown cause"): false,
	} {
		err := fmt.Errorf("replica 7: %w", &fs.PathError{Op: "open", Path: "0.log", Err: cause})
		if IsBenign(err) != want {
			t.Errorf("%v: want %v", cause, want)
		}
	}
}

// The node itself and a peer with the codes must agree.
func TestCausesByTypeAndCode(t *testing.T) {
	for _, first := range causes {
		for _, second := range causes {
			if first.err == nil || second.err == nil {
				continue
			}
			reason := fmt.Errorf("offset 7: %w; %w node 2", first.err, second.err)
			want := first.cause | second.cause
			byType := CausesOf(reason)
			byCode := ReportedCauses("other words", byType.Codes())
			if byType != want || byCode != want {
				t.Errorf("%q: %b by type, %b by code", reason, byType, byCode)
			}
		}
	}
}

func TestReportedCauses(t *testing.T) {
	quoting := errors.New("a peer says: " + ErrNoIntactCopy.Error())
	for _, tc := range []struct {
		reason string
		codes  []string
		want   Causes
	}{
		{"", nil, 0},
		{"a wrong CRC", nil, CauseOther},
		{ReasonApplyWaits, CauseApplyWaits.Codes(), CauseApplyWaits},
		{quoting.Error(), CausesOf(quoting).Codes(), CauseOther},
		{ErrNoIntactCopy.Error(), []string{"of_a_later_release"}, CauseOther},
		{"two causes", []string{"of_a_later_release", "no_space"}, CauseNoSpace},
	} {
		if got := ReportedCauses(tc.reason, tc.codes); got != tc.want {
			t.Errorf("%+v: %b", tc, got)
		}
	}
}

func TestReleasedCodesStay(t *testing.T) {
	const released = "other apply_waits missed_compaction no_intact_copy silent_source possible_copy lost_entries " +
		"awaits_repair repair_failed newer_release no_space open_files system_open_files no_memory"
	if got := strings.Join((^Causes(0)).Codes(), " "); !strings.HasPrefix(got, released) {
		t.Error(got)
	}
}
