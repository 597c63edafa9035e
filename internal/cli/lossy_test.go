//go:build integration

package cli

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"reflect"
	"regexp"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
)

// lossyProxy stands before the Kafka port of a node. It can lose the answer to every other request that changes
// something, after the node has carried it out.
type lossyProxy struct {
	net.Listener
	loses   atomic.Bool
	changes atomic.Int64
}

var changingRequest = regexp.MustCompile(`^(Create|Delete|Alter|IncrementalAlter|OffsetCommit|OffsetDelete)`)

func newLossyProxy(t *testing.T) *lossyProxy {
	return &lossyProxy{Listener: testkit.Must((&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0"))}
}

func (p *lossyProxy) loseAnswers(on bool) { p.loses.Store(on) }

// serve forwards connections to the node until the test ends.
func (p *lossyProxy) serve(t *testing.T, node string) {
	var all sync.WaitGroup
	t.Cleanup(func() {
		_ = p.Close()
		all.Wait()
	})
	all.Go(func() {
		for {
			client, err := p.Accept()
			if err != nil {
				return
			}
			all.Go(func() { p.forward(t, client, node) })
		}
	})
}

func (p *lossyProxy) forward(t *testing.T, client net.Conn, node string) {
	defer func() { _ = client.Close() }()
	server, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", node)
	if err != nil {
		return
	}
	defer context.AfterFunc(t.Context(), func() { _ = server.Close() })()

	var lost atomic.Int64 // the correlation id
	lost.Store(-1)
	go func() {
		defer func() { _ = server.Close() }()
		copyFrames(server, client, func(request []byte) bool {
			if p.loses.Load() && isChange(request) && p.changes.Add(1)%2 == 1 {
				lost.Store(int64(binary.BigEndian.Uint32(request[4:])))
			}
			return true
		})
	}()
	copyFrames(client, server, func(response []byte) bool { return int64(binary.BigEndian.Uint32(response)) != lost.Load() })
}

// isChange reports whether a request changes something.
func isChange(frame []byte) bool {
	key, version := int16(binary.BigEndian.Uint16(frame)), int16(binary.BigEndian.Uint16(frame[2:]))
	if !changingRequest.MatchString(kmsg.NameForKey(key)) {
		return false
	}

	req := kmsg.RequestForKey(key)
	dryRun := reflect.ValueOf(req).Elem().FieldByName("ValidateOnly")
	if !dryRun.IsValid() {
		return true
	}
	req.SetVersion(version)
	clientID := int(binary.BigEndian.Uint16(frame[8:]))
	return req.ReadFrom(frame[10+clientID+1:]) != nil || !dryRun.Bool()
}

// copyFrames copies Kafka's frames until one does not pass, or a connection ends.
func copyFrames(to io.Writer, from io.Reader, passes func(frame []byte) bool) {
	for {
		size := make([]byte, 4)
		if _, err := io.ReadFull(from, size); err != nil {
			return
		}
		frame := make([]byte, binary.BigEndian.Uint32(size))
		if _, err := io.ReadFull(from, frame); err != nil || !passes(frame) {
			return
		}
		if _, err := to.Write(append(size, frame...)); err != nil {
			return
		}
	}
}
