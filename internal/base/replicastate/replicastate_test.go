package replicastate

import (
	"errors"
	"fmt"
	"io/fs"
	"syscall"
	"testing"

	"chronik/internal/base/codec"
)

// A node judges the error itself, and a command judges its text. Both must agree.
func TestBenignErrors(t *testing.T) {
	for cause, want := range map[error]bool{
		codec.ErrNewer: true, ErrMissedCompaction: true, syscall.EMFILE: true, syscall.ENFILE: true, syscall.ENOMEM: true,
		syscall.EIO: false, syscall.ENOSPC: false, ErrNoIntactCopy: false, errors.New("an unknown cause"): false,
	} {
		err := fmt.Errorf("replica 7: %w", &fs.PathError{Op: "open", Path: "0.log", Err: cause})
		if byType, byText := IsBenign(err), IsBenign(ParseReason(err.Error())); byType != want || byText != want {
			t.Errorf("%v: %v by its type and %v by its text, want %v", cause, byType, byText, want)
		}
	}
}

func TestParseReasonFindsExactlyTheNamedErrors(t *testing.T) {
	all := []error{
		ErrMissedCompaction, ErrNoIntactCopy, ErrSilentSource, ErrPossibleCopy, ErrLostEntries, ErrAwaitsRepair,
		ErrRepairFailed, syscall.ENOSPC,
	}
	for _, first := range all {
		for _, second := range all {
			reported := fmt.Errorf("offset 7: %w; %w node 2", first, second)
			parsed := ParseReason(reported.Error())

			for _, err := range all {
				if got := errors.Is(parsed, err); got != errors.Is(reported, err) {
					t.Errorf("%q names %q: %v", reported, err, got)
				}
			}
		}
	}
}

func TestAnUnknownReasonNamesNoError(t *testing.T) {
	for _, reason := range []string{"", "a reason of a later release"} {
		if err := ParseReason(reason); err != nil {
			t.Errorf("%q: %v", reason, err)
		}
	}
}
