package transport

import (
	"strings"
	"sync"
	"testing"
	"time"

	"chronik/internal/base/ident"
)

// otherServer listens like a server of another protocol: it closes each connection, with reads after it has read a
// little.
func otherServer(t *testing.T, reads bool) string {
	t.Helper()
	l := listen(t, "127.0.0.1:0")
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			if reads {
				_, _ = c.Read(make([]byte, 64))
			}
			_ = c.Close()
		}
	})
	t.Cleanup(func() {
		_ = l.Close()
		wg.Wait()
	})
	return l.Addr().String()
}

// TestAddressOfAnotherServer: node 1 gives its peer a wrong address, at which another server listens. The peer names
// the likely mistake, and node 1 knows that the connection exists in one direction only.
func TestAddressOfAnotherServer(t *testing.T) {
	t.Run("reads", func(t *testing.T) { testAddressOfAnotherServer(t, true) })
	t.Run("closes at once", func(t *testing.T) { testAddressOfAnotherServer(t, false) })
}

func testAddressOfAnotherServer(t *testing.T, reads bool) {
	two, one := newHost(2).start(t, nil, nil), newHost(1)
	one.addr = otherServer(t, reads)
	tr, err := New(Options{
		Node:    1,
		Listen:  listen(t, "127.0.0.1:0"),
		Peers:   map[ident.NodeID]string{2: two.addr},
		Handler: one,
		Logger:  one.log,
	})
	if err != nil {
		t.Fatal(err)
	}
	tr.Start()
	t.Cleanup(tr.Close)
	for deadline := time.Now().Add(waitTimeout); ; time.Sleep(10 * time.Millisecond) {
		mine, theirs := tr.Peers(), two.t.Peers()
		if len(mine) == 1 && len(theirs) == 1 {
			oneWay := mine[0].OneWay > 0 && !mine[0].Up && theirs[0].OneWay == 0
			if oneWay && strings.Contains(theirs[0].LastError, "cluster.peers needs the port of raft.listen") {
				return
			}
		}
		if time.Now().After(deadline) {
			t.Fatalf("%+v, %+v", mine, theirs)
		}
	}
}
