package wire

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/bytepool"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
)

// testExtent is a part of a file. Release reports to released.
type testExtent struct {
	f        vfs.File
	pos, n   int
	err      error
	released chan struct{}
}

func (e testExtent) Len() int                       { return e.n }
func (e testExtent) Records() int64                 { return 1 }
func (e testExtent) File() (vfs.File, int64, error) { return e.f, int64(e.pos), e.err }
func (e testExtent) Release()                       { e.released <- struct{}{} }

func (e testExtent) awaitRelease(t *testing.T) {
	t.Helper()
	select {
	case <-e.released:
	case <-time.After(20 * time.Second):
		t.Fatal("an extent is not released")
	}
}

// wholeFile returns an extent with n random bytes.
func wholeFile(t *testing.T, n int) (testExtent, []byte) {
	name, data := filepath.Join(t.TempDir(), "segment"), testkit.Noise(1, n)
	testkit.NoErr(t, os.WriteFile(name, data, 0o600))
	f := testkit.Must(vfs.Default.Open(name))
	t.Cleanup(func() { testkit.NoErr(t, f.Close()) })
	return testExtent{f: f, n: n, released: make(chan struct{}, 100)}, data
}

// fetchOf returns a response with so many partitions that have no records yet.
func fetchOf(version int16, partitions int) *kmsg.FetchResponse {
	resp := &kmsg.FetchResponse{Version: version, Topics: []kmsg.FetchResponseTopic{{Topic: "t"}}}
	for range partitions {
		resp.Topics[0].Partitions = append(resp.Topics[0].Partitions, kmsg.NewFetchResponseTopicPartition())
	}
	return resp
}

// attaching answers each Fetch with e.
func attaching(e testExtent, before func(context.Context)) func(context.Context, *Request, func(kmsg.Response)) {
	return func(ctx context.Context, req *Request, reply func(kmsg.Response)) {
		resp := fetchOf(req.Version, 1)
		req.Attach(&resp.Topics[0].Partitions[0], e)
		before(ctx)
		reply(resp)
	}
}

// eachKindOfConnection runs a test with sendfile, with a connection that needs a copy, and with TLS.
func eachKindOfConnection(t *testing.T, test func(t *testing.T, dial func(*rig) *client)) {
	conf := newTestTLS(t)
	for name, dial := range map[string]func(*rig) *client{
		"TCP": (*rig).dial,
		"other": func(r *rig) *client {
			r.listen(&Listener{Plaintext: true}, func(c net.Conn) net.Conn { return struct{ net.Conn }{c} })
			return r.dial()
		},
		"TLS": func(r *rig) *client {
			r.listen(&Listener{TLS: conf.server}, nil)
			return r.dialTLS(conf.client)
		},
	} {
		t.Run(name, func(t *testing.T) { test(t, dial) })
	}
}

// Records in files and in memory give the bytes of an ordinary response.
func TestResponsesWithFiles(t *testing.T) {
	defer bytepool.Poison()()
	sizes := []int{70_000, 10, 5 << 20, 9000, securedPiece, 0, 1} // those at even places are in the file
	eachKindOfConnection(t, func(t *testing.T, dial func(*rig) *client) {
		file, data := wholeFile(t, 6<<20)
		c := dial(start(t, Options{}, func(_ context.Context, req *Request, reply func(kmsg.Response)) {
			resp := fetchOf(req.Version, len(sizes))
			for i, n := range sizes {
				e, p := file, &resp.Topics[0].Partitions[i]
				e.pos, e.n = i, n
				if i%2 == 0 {
					req.Attach(p, e)
				} else {
					p.RecordBatches = data[i : i+n]
				}
			}
			reply(resp)
		}))
		versions := []int16{4, 11, 12}
		for _, v := range versions {
			c.send(int32(v), &kmsg.FetchRequest{Version: v})
		}
		for _, v := range versions {
			want := fetchOf(v, len(sizes))
			for i, n := range sizes {
				want.Topics[0].Partitions[i].RecordBatches = data[i : i+n]
			}
			id, got := c.recv()
			if want.IsFlexible() {
				got = got[1:]
			}
			if id != int32(v) || !bytes.Equal(got, want.AppendTo(nil)) {
				t.Errorf("version %d: response %d with %d bytes differs", v, id, len(got))
			}
			for range 4 {
				file.awaitRelease(t)
			}
		}
	})
}

// A client never gets a whole response whose file has failed.
func TestFailedFileEndsTheConnection(t *testing.T) {
	eachKindOfConnection(t, func(t *testing.T, dial func(*rig) *client) {
		file, _ := wholeFile(t, 100_000)
		file.err = errors.New("a wrong checksum")
		r := start(t, Options{}, attaching(file, func(context.Context) {}))
		c := dial(r)
		c.send(1, &kmsg.FetchRequest{Version: 11})
		if got, _ := io.ReadAll(c); len(got) > 100 {
			t.Errorf("the client got %d bytes", len(got))
		}
		r.awaitLog(file.err.Error())
		testkit.Golden(t, "log", r.logs.String(), maskLog)
		file.awaitRelease(t)
	})
}

func TestFilesOfAClosedConnectionAreReleased(t *testing.T) {
	t.Run("answered before", func(t *testing.T) {
		file, _ := wholeFile(t, 16<<20) // more than the socket takes
		served := make(chan struct{}, 3)
		r := start(t, Options{MaxPendingBytes: 1 << 30},
			attaching(file, func(context.Context) { served <- struct{}{} }))
		c := r.dial()
		for id := range int32(3) {
			c.send(id, &kmsg.FetchRequest{Version: 11})
			<-served
		}
		testkit.NoErr(t, c.Close())
		for range 3 {
			file.awaitRelease(t)
		}
	})
	t.Run("answered afterwards", func(t *testing.T) {
		file, _ := wholeFile(t, 100)
		r := start(t, Options{}, func(ctx context.Context, req *Request, reply func(kmsg.Response)) {
			attaching(file, func(context.Context) { req.Conn.Close() })(ctx, req, reply)
		})
		r.dial().send(1, &kmsg.FetchRequest{Version: 11})
		file.awaitRelease(t)
	})
}
