package wire

import (
	"context"
	"errors"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestResetIsNoOrderlyEnd(t *testing.T) {
	conf := newTestTLS(t)
	for _, secured := range []bool{false, true} {
		arrived := make(chan struct{})
		r := start(t, Options{}, func(context.Context, *Request, func(kmsg.Response)) { close(arrived) })
		c := r.dial()
		if secured {
			r.listen(&Listener{TLS: conf.server}, nil)
			c = r.dialTLS(conf.client)
		}
		c.send(1, metadata(1, "never-answered"))
		<-arrived
		r.srv.ResetOlder(0)
		_, err := c.Read(make([]byte, 1))
		if failed, ok := errors.AsType[*net.OpError](err); !ok || failed.Timeout() {
			t.Errorf("with TLS %v, the client got %v", secured, err)
		}
	}
}
