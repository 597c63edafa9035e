package connect

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
)

// tiringBroker returns the address of a broker that answers only so many requests.
func tiringBroker(t *testing.T, answers int) string {
	l := testkit.Must(net.Listen("tcp", "127.0.0.1:0"))
	given := make(chan struct{}, answers)
	var running sync.WaitGroup
	t.Cleanup(func() {
		_ = l.Close()
		running.Wait()
	})

	serve := func(conn net.Conn) {
		defer func() { _ = conn.Close() }()
		for size := uint32(0); binary.Read(conn, binary.BigEndian, &size) == nil; {
			request := make([]byte, size)
			if _, err := io.ReadFull(conn, request); err != nil {
				return
			}
			select {
			case given <- struct{}{}:
				_, _ = conn.Write(responseTo(request))
			default:
			}
		}
	}
	running.Go(func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			running.Go(func() { serve(conn) })
		}
	})
	return l.Addr().String()
}

// responseTo returns the frame that answers ApiVersions or Metadata.
func responseTo(request []byte) []byte {
	resp := kmsg.ResponseForKey(int16(binary.BigEndian.Uint16(request)))
	resp.SetVersion(int16(binary.BigEndian.Uint16(request[2:])))
	if versions, ok := resp.(*kmsg.ApiVersionsResponse); ok {
		versions.ApiKeys = []kmsg.ApiVersionsResponseApiKey{{ApiKey: kmsg.Metadata.Int16(), MaxVersion: 1}}
	}

	correlationID := request[4:8:8]
	body := resp.AppendTo(correlationID)
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(body))), body...)
}

// TestTimeoutNamesItsStep lets a broker fall silent at each request of a client with options, which connects twice.
func TestTimeoutNamesItsStep(t *testing.T) {
	for answers := range 4 {
		t.Run(fmt.Sprint(answers, " answers"), func(t *testing.T) {
			t.Parallel()
			b := Bootstrap{Addrs: tiringBroker(t, answers)}
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			defer cancel()

			_, err := b.Client(ctx, kgo.ProducerLinger(0))
			if !errors.Is(err, context.DeadlineExceeded) {
				t.Fatal(err)
			}
			testkit.GoldenErr(t, "", err, testkit.MaskValue(b.Addrs, "<broker>"), testkit.MaskDurations)
		})
	}
}

// TestTimeoutNamesTheLongestWait checks that the first address counts if all time out. The last may just have begun.
func TestTimeoutNamesTheLongestWait(t *testing.T) {
	first := tiringBroker(t, 1)
	b := Bootstrap{Addrs: first + "," + tiringBroker(t, 0)}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()

	_, err := b.Client(ctx)
	testkit.GoldenErr(t, "", err, testkit.MaskValue(first, "<first>"), testkit.MaskPorts, testkit.MaskDurations)
}
