//go:build long

package groups

import (
	"encoding/binary"
	"io"
	"net"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
)

// tap is a proxy between the clients and one node. It sees from which node each client gets its records, in the same
// way for all libraries.
type tap struct {
	addr, node string
	listener   net.Listener
	wg         sync.WaitGroup

	mu     sync.Mutex
	served map[string]int // answers to Fetch with records, by client id
}

func newTap(t *testing.T, addr, node string) *tap {
	t.Helper()
	p := &tap{addr: addr, node: node, served: map[string]int{}}
	p.open(t)
	return p
}

func (p *tap) open(t *testing.T) {
	t.Helper()
	l, err := net.Listen("tcp", p.addr)
	testkit.NoErr(t, err)
	p.listener = l
	p.wg.Go(func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			p.wg.Go(func() { p.forward(client) })
		}
	})
}

// close refuses new connections, like a node that is dead.
func (p *tap) close() { _ = p.listener.Close() }

func (p *tap) answers(client string) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.served[client]
}

type fetchHeader struct {
	version int16
	client  string
}

func (p *tap) forward(client net.Conn) {
	defer func() { _ = client.Close() }()
	node, err := net.Dial("tcp", p.node)
	if err != nil {
		return
	}
	var fetches sync.Map // by correlation id
	p.wg.Go(func() {
		defer func() { _ = node.Close() }()
		copyFrames(node, client, func(b []byte) {
			if kmsg.Key(binary.BigEndian.Uint16(b)) == kmsg.Fetch {
				id := string(b[10:][:binary.BigEndian.Uint16(b[8:])])
				fetches.Store(binary.BigEndian.Uint32(b[4:]), fetchHeader{int16(binary.BigEndian.Uint16(b[2:])), id})
			}
		})
	})
	copyFrames(client, node, func(b []byte) {
		if header, ok := fetches.LoadAndDelete(binary.BigEndian.Uint32(b)); ok {
			p.count(header.(fetchHeader), b[4:])
		}
	})
}

func (p *tap) count(h fetchHeader, body []byte) {
	resp := kmsg.FetchResponse{Version: h.version}
	if resp.IsFlexible() {
		body = body[1:] // no tags
	}
	if resp.ReadFrom(body) != nil {
		return // the client reports it
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, t := range resp.Topics {
		for _, part := range t.Partitions {
			if len(part.RecordBatches) > 0 {
				p.served[h.client]++
			}
		}
	}
}

// copyFrames shows each frame without its length to see, and then passes it on.
func copyFrames(to io.Writer, from io.Reader, see func([]byte)) {
	for {
		frame := make([]byte, 4)
		if _, err := io.ReadFull(from, frame); err != nil {
			return
		}
		frame = append(frame, make([]byte, min(binary.BigEndian.Uint32(frame), 64<<20))...)
		if _, err := io.ReadFull(from, frame[4:]); err != nil {
			return
		}
		see(frame[4:])
		if _, err := to.Write(frame); err != nil {
			return
		}
	}
}
