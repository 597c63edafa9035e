package harness

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"chronik/internal/objstore/bucket/buckettest"
)

// Store is an S3 server in the test's process, whose faults the test chooses. It checks no signatures. Nodes in
// network namespaces do not reach it.
type Store struct {
	// Mem has the objects. Its faults become errors of the server.
	*buckettest.Mem
	// URL is the value for object_store.url.
	URL string

	down  atomic.Bool
	delay atomic.Int64
}

// NewStore runs an empty Store until the test ends. Call it before Start, so that it outlives the cluster.
func NewStore(tb testing.TB) *Store {
	s := &Store{Mem: buckettest.NewMem()}
	server := httptest.NewServer(http.HandlerFunc(s.serve))
	tb.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
	})
	s.URL = "s3://store?endpoint=" + server.URL
	return s
}

// Setting returns the setting with which a node uses the store.
func (s *Store) Setting() string { return "object_store.url=" + s.URL }

// Down makes the server close the connection of each request without an answer.
func (s *Store) Down(down bool) { s.down.Store(down) }

// Slow makes each request wait for d.
func (s *Store) Slow(d time.Duration) { s.delay.Store(int64(d)) }

// Mend ends all faults. Lost objects stay lost.
func (s *Store) Mend() {
	s.Down(false)
	s.Slow(0)
	s.ReadOnly(false)
	s.Fault(nil)
}

// Matching returns the names of the objects that contain text.
func (s *Store) Matching(text string) (names []string) {
	for _, name := range s.Names("") {
		if strings.Contains(name, text) {
			names = append(names, name)
		}
	}
	return names
}

func (s *Store) serve(w http.ResponseWriter, r *http.Request) {
	time.Sleep(time.Duration(s.delay.Load()))
	if s.down.Load() {
		panic(http.ErrAbortHandler)
	}
	buckettest.S3{Objects: s.Mem}.ServeHTTP(w, r)
}
