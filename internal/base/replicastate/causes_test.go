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
		if err := fmt.Errorf("replica 7: %w", &fs.PathError{Op: "open", Path: "0.log", Err: cause}); IsBenign(err) != want {
			t.Errorf("%v: want %v", cause, want)
		}
	}
}

// The node itself, a peer with the codes, and a peer with only the text of release 0.9 must agree.
func TestCausesByTypeCodeAndText(t *testing.T) {
	for _, first := range causes {
		for _, second := range causes {
			if first.err == nil || second.err == nil {
				continue
			}
			reason := fmt.Errorf("offset 7: %w; %w node 2", first.err, second.err)
			want := first.cause | second.cause
			byType, byText := CausesOf(reason), ReportedCauses(reason.Error(), nil)
			byCode := ReportedCauses("other words", byType.Codes())

			// The text of ENFILE contains that of EMFILE.
			if byType != want || byCode != want || byText&^CauseOpenFiles != want&^CauseOpenFiles || byText&want != want {
				t.Errorf("%q: %b by type, %b by code, %b by text", reason, byType, byCode, byText)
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
		{ReasonApplyWaits, nil, CauseApplyWaits},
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
