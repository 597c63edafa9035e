package buckettest

import (
	"bufio"
	"bytes"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"chronik/internal/base/bytepool"
	"chronik/internal/objstore/bucket"
)

// S3 is a server that answers the requests of package stores from another Bucket, for example from a Mem with its
// faults. It takes every name of a bucket for the same one, and checks no signatures.
type S3 struct {
	Objects bucket.Bucket
	// NoCopies makes it a server that does not implement CopyObject.
	NoCopies bool
}

// ServeHTTP implements http.Handler.
func (s S3) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	name := objectOf(r.URL.Path)
	var err error
	switch source := r.Header.Get("X-Amz-Copy-Source"); {
	case r.Method == http.MethodGet && name == "":
		err = s.list(w, r)
	case r.Method == http.MethodGet:
		err = s.get(w, r, name)
	case r.Method == http.MethodPut && source == "":
		err = s.put(r, name)
	case r.Method == http.MethodPut && !s.NoCopies:
		err = s.copy(w, r, source, name)
	case r.Method == http.MethodDelete:
		if err = s.Objects.Delete(r.Context(), name); err == nil {
			w.WriteHeader(http.StatusNoContent)
		}
	default:
		refuse(w, http.StatusNotImplemented, "NotImplemented", r.Method)
	}
	switch {
	case errors.Is(err, bucket.ErrNotFound):
		refuse(w, http.StatusNotFound, "NoSuchKey", err.Error())
	case errors.Is(err, bucket.ErrExists):
		refuse(w, http.StatusPreconditionFailed, "PreconditionFailed", err.Error())
	case errors.Is(err, bucket.ErrArchived):
		refuse(w, http.StatusForbidden, "InvalidObjectState", "The operation is not valid for the storage class")
	case errors.Is(err, ErrReadOnly):
		refuse(w, http.StatusForbidden, "AccessDenied", err.Error())
	case err != nil:
		refuse(w, http.StatusServiceUnavailable, "ServiceUnavailable", err.Error())
	}
}

// objectOf returns the name in the path /bucket/name.
func objectOf(path string) string {
	_, name, _ := strings.Cut(strings.TrimPrefix(path, "/"), "/")
	return name
}

func refuse(w http.ResponseWriter, status int, code, message string) {
	w.WriteHeader(status)
	_ = xml.NewEncoder(w).Encode(struct { // the client may have gone
		XMLName       xml.Name `xml:"Error"`
		Code, Message string
	}{Code: code, Message: message})
}

func (s S3) get(w http.ResponseWriter, r *http.Request, name string) error {
	var first, last int64
	_, err := fmt.Sscanf(r.Header.Get("Range"), "bytes=%d-%d", &first, &last)
	if err != nil || first < 0 || last < first {
		refuse(w, http.StatusBadRequest, "InvalidArgument", "this server only reads ranges")
		return nil //nolint:nilerr // the request is answered
	}
	p := bytepool.Get(int(min(last-first, bucket.MaxObjectBytes) + 1))
	defer bytepool.Put(p)
	n, err := s.Objects.ReadAt(r.Context(), name, p, first)
	if err != nil {
		return err
	}
	if n == 0 {
		refuse(w, http.StatusRequestedRangeNotSatisfiable, "InvalidRange", name)
		return nil
	}
	w.Header().Set("Content-Range", fmt.Sprintf("bytes %d-%d/*", first, first+int64(n)-1))
	w.Header().Set("Content-Length", strconv.Itoa(n))
	w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
	w.WriteHeader(http.StatusPartialContent)
	_, _ = w.Write(p[:n]) // the client may have gone
	return nil
}

func (s S3) put(r *http.Request, name string) error {
	data, err := payload(r)
	if err != nil {
		return err
	}
	if r.Header.Get("If-None-Match") == "*" {
		return s.Objects.PutIfAbsent(r.Context(), name, data)
	}
	return s.Objects.Put(r.Context(), name, data)
}

// payload returns the body of a request. A client with credentials sends it in signed chunks.
func payload(r *http.Request) ([]byte, error) {
	var body bytes.Buffer
	body.Grow(int(min(max(r.ContentLength, 0), bucket.MaxObjectBytes)) + bytes.MinRead)
	if !strings.HasPrefix(r.Header.Get("X-Amz-Content-Sha256"), "STREAMING-") {
		_, err := body.ReadFrom(r.Body)
		return body.Bytes(), err
	}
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

// copy reports errors other than a missing source with the status 200, as Amazon's server does after it has begun.
func (s S3) copy(w http.ResponseWriter, r *http.Request, source, name string) error {
	source, err := url.PathUnescape(source)
	if err != nil {
		return err
	}
	switch err := s.Objects.Copy(r.Context(), objectOf(source), name); {
	case errors.Is(err, bucket.ErrNotFound), errors.Is(err, ErrReadOnly), errors.Is(err, bucket.ErrArchived):
		return err
	case err != nil:
		refuse(w, http.StatusOK, "CopyFailed", err.Error())
	default:
		_, _ = io.WriteString(w, `<CopyObjectResult><ETag>"1"</ETag></CopyObjectResult>`) // the client may have gone
	}
	return nil
}

func (s S3) list(w http.ResponseWriter, r *http.Request) error {
	type object struct {
		Key          string
		Size         int64
		LastModified time.Time
		StorageClass string
	}
	type folder struct{ Prefix string }
	var page struct {
		XMLName        xml.Name `xml:"ListBucketResult"`
		Contents       []object
		CommonPrefixes []folder
	}
	var err error
	prefix := r.URL.Query().Get("prefix")
	if r.URL.Query().Get("delimiter") == "" {
		err = s.Objects.List(r.Context(), prefix, func(o bucket.Object) error {
			class := "STANDARD"
			if o.Archived {
				class = "GLACIER"
			}
			if o.Name > r.URL.Query().Get("start-after") {
				page.Contents = append(page.Contents, object{o.Name, o.Size, o.Modified, class})
			}
			return nil
		})
	} else {
		var dirs []string
		dirs, err = s.Objects.Dirs(r.Context(), prefix)
		for _, dir := range dirs {
			page.CommonPrefixes = append(page.CommonPrefixes, folder{prefix + dir + "/"})
		}
	}
	if err == nil {
		_ = xml.NewEncoder(w).Encode(page) // the client may have gone
	}
	return err
}
