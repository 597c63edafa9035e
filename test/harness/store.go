package harness

import (
	"bufio"
	"bytes"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"chronik/internal/bucket"
	"chronik/internal/bucket/buckettest"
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

const storeBucket = "store"

// NewStore runs an empty Store until the test ends. Call it before Start, so that it outlives the cluster.
func NewStore(tb testing.TB) *Store {
	s := &Store{Mem: buckettest.NewMem()}
	server := httptest.NewServer(http.HandlerFunc(s.serve))
	tb.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
	})
	s.URL = fmt.Sprintf("s3://%s?endpoint=%s", storeBucket, server.URL)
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
	body, err := payload(r) // first, because the server notices a closed connection only behind the body
	select {
	case <-time.After(time.Duration(s.delay.Load())):
	case <-r.Context().Done():
	}
	if err != nil || s.down.Load() {
		panic(http.ErrAbortHandler)
	}
	name := objectName(r.URL.Path)
	w.Header().Set("ETag", `"0"`)
	w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
	switch {
	case r.Method == http.MethodGet && name == "":
		err = s.list(w, r)
	case r.Method == http.MethodDelete:
		if err = s.Delete(r.Context(), name); err == nil {
			w.WriteHeader(http.StatusNoContent)
		}
	case r.Header.Get("X-Amz-Copy-Source") != "":
		err = s.copy(w, r, name)
	case r.Method == http.MethodPut && r.Header.Get("If-None-Match") != "":
		err = s.PutIfAbsent(r.Context(), name, body)
	case r.Method == http.MethodPut:
		err = s.Put(r.Context(), name, body)
	default:
		if _, err = s.ReadAt(r.Context(), name, nil, 0); err == nil {
			http.ServeContent(w, r, "", time.Now(), bytes.NewReader(s.Bytes(name)))
		}
	}
	if err != nil {
		refuse(w, err)
	}
}

// objectName removes the bucket from the path of a request.
func objectName(path string) string {
	_, name, _ := strings.Cut(strings.TrimPrefix(path, "/"), "/")
	return name
}

// payload returns the body of a request. A client with credentials sends it in signed chunks.
func payload(r *http.Request) ([]byte, error) {
	if !strings.HasPrefix(r.Header.Get("X-Amz-Content-Sha256"), "STREAMING-") {
		return io.ReadAll(r.Body)
	}
	var body bytes.Buffer
	for in := bufio.NewReader(r.Body); ; {
		var head string
		if _, err := fmt.Fscanln(in, &head); err != nil {
			return nil, err
		}
		hex, _, _ := strings.Cut(head, ";")
		n, err := strconv.ParseInt(hex, 16, 32)
		if err != nil || n == 0 {
			_, _ = io.Copy(io.Discard, in) // only checksums follow
			return body.Bytes(), err
		}
		if _, err := io.CopyN(&body, in, n); err != nil {
			return nil, err
		}
		_, _ = in.Discard(len("\r\n")) // the next read reports an error
	}
}

func (s *Store) copy(w http.ResponseWriter, r *http.Request, to string) error {
	source, err := url.PathUnescape(r.Header.Get("X-Amz-Copy-Source"))
	if err != nil {
		return err
	}
	from := objectName(source)
	if _, err := s.ReadAt(r.Context(), from, nil, 0); err != nil {
		return err
	}
	if err := s.Put(r.Context(), to, s.Bytes(from)); err != nil {
		return err
	}
	_, err = io.WriteString(w, `<CopyObjectResult><ETag>"0"</ETag></CopyObjectResult>`)
	return err
}

// listing is the answer to ListObjectsV2. It always has one page.
type listing struct {
	XMLName        xml.Name `xml:"ListBucketResult"`
	Contents       []listed
	CommonPrefixes []listedDir
}

type listed struct {
	Key          string
	Size         int64
	LastModified time.Time
}

type listedDir struct{ Prefix string }

func (s *Store) list(w http.ResponseWriter, r *http.Request) (err error) {
	var l listing
	dir := r.URL.Query().Get("prefix")
	if r.URL.Query().Get("delimiter") == "" {
		err = s.List(r.Context(), dir, func(o bucket.Object) error {
			l.Contents = append(l.Contents, listed{o.Name, o.Size, o.Modified.UTC()})
			return nil
		})
	} else {
		var dirs []string
		dirs, err = s.Dirs(r.Context(), dir)
		for _, sub := range dirs {
			l.CommonPrefixes = append(l.CommonPrefixes, listedDir{dir + sub + "/"})
		}
	}
	if err != nil {
		return err
	}
	return xml.NewEncoder(w).Encode(l)
}

func refuse(w http.ResponseWriter, err error) {
	status, code := http.StatusInternalServerError, "InternalError"
	switch {
	case errors.Is(err, bucket.ErrNotFound):
		status, code = http.StatusNotFound, "NoSuchKey"
	case errors.Is(err, bucket.ErrExists):
		status, code = http.StatusPreconditionFailed, "PreconditionFailed"
	case errors.Is(err, buckettest.ErrReadOnly):
		status, code = http.StatusForbidden, "AccessDenied"
	}
	w.WriteHeader(status)
	_, _ = fmt.Fprintf(w, "<Error><Code>%s</Code><Message>%s</Message></Error>", code, http.StatusText(status))
}
