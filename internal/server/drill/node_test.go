package drill

import (
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"testing"

	"chronik/internal/base/hint"
)

func TestListenerAcceptsOnlyItsUser(t *testing.T) {
	for uid, want := range map[int]string{os.Geteuid(): "records", os.Geteuid() + 1: ""} {
		l, err := net.Listen("tcp4", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		served := make(chan struct{})
		go func() {
			defer close(served)
			if conn, err := (ownListener{l, uid}).Accept(); err == nil {
				_, _ = io.WriteString(conn, "records") // the client shows the result
				_ = conn.Close()
			}
		}()
		conn, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		got, err := io.ReadAll(conn)
		if err := errors.Join(err, conn.Close(), l.Close()); err != nil || string(got) != want {
			t.Errorf("the listener of user %d has sent %q, %v", uid, got, err)
		}
		<-served
	}
}

func TestTooLittleDisk(t *testing.T) {
	d := &Drill{Dir: t.TempDir(), opt: Options{Dir: "/place"}}
	err := d.checkRoom(1e18)
	if err == nil || !strings.Contains(err.Error(), "MB in /place") || !strings.Contains(hint.Of(err), "--dir") {
		t.Errorf("got %v", err)
	}
}
