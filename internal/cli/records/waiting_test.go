package records

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// TestRepeats checks which errors of a poll end 'chronik consume'.
func TestRepeats(t *testing.T) {
	refused := &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
	for _, c := range []struct {
		err  error
		want bool
	}{
		{&kgo.ErrGroupSession{Err: fmt.Errorf("unable to dial: %w", refused)}, true},
		{&kgo.ErrGroupSession{Err: kerr.CoordinatorNotAvailable}, true},
		{&kgo.ErrGroupSession{Err: kerr.UnknownMemberID}, true},
		{&kgo.ErrGroupSession{Err: kerr.GroupAuthorizationFailed}, false},
		{&kgo.ErrGroupSession{Err: kerr.InconsistentGroupProtocol}, false},
		{kerr.NotLeaderForPartition, true},
		{kerr.TopicAuthorizationFailed, false},
		{errors.New("unknown"), false},
	} {
		if got := repeats(c.err); got != c.want {
			t.Errorf("%v: %t", c.err, got)
		}
	}
}

// TestWaiting checks that each interruption gives two lines, however many errors there are.
func TestWaiting(t *testing.T) {
	var out strings.Builder
	w := waiting{w: &out}
	w.goesOn()
	w.stopped(errors.New("no broker answers"))
	w.stopped(errors.New("no leader"))
	w.answered() // too early
	w.last = time.Now().Add(-time.Minute)
	w.answered()
	w.goesOn()
	if want := "chronik: waiting: no broker answers\nchronik: connected again\n"; out.String() != want {
		t.Errorf("%q", out.String())
	}
}
