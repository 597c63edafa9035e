package stores

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"time"

	"chronik/internal/objstore/bucket"
)

// This file has the connections to the servers of S3 and Azure.

const (
	tries           = 3  // of a request in a quick row, before a retrier decides
	idleConnections = 64 // remote reads run side by side, and each new connection costs a handshake
)

// These environment variables name a file with further CA certificates, as for Amazon's and Microsoft's programs.
const (
	s3Bundle    = "AWS_CA_BUNDLE"
	azureBundle = "REQUESTS_CA_BUNDLE"
)

// newTransport returns the transport to a store and its identity service. It trusts the system's CAs, and those in the
// file that the environment variable names.
func newTransport(opt Options, bundleVariable string) http.RoundTripper {
	tr := http.DefaultTransport.(*http.Transport).Clone()
	tr.ResponseHeaderTimeout = 0 // the stall timer does it, and knows the progress of uploads
	tr.DisableCompression = true // a range must stay a range
	tr.MaxIdleConnsPerHost = idleConnections
	// With HTTP/2, the end of a stalled request would leave its dead connection to the next ones.
	tr.Protocols = &http.Protocols{}
	tr.Protocols.SetHTTP1(true)
	tr.TLSClientConfig = cmp.Or(tr.TLSClientConfig, &tls.Config{MinVersion: tls.VersionTLS12})
	tr.TLSClientConfig.NextProtos = nil

	if file := os.Getenv(bundleVariable); file != "" {
		tr.TLSClientConfig.RootCAs, _ = systemRootsWith(file) // nil means the system's; Warnings reports the error
	}
	return &stallTransport{next: cmp.Or[http.RoundTripper](opt.transport, tr), stall: opt.Stall}
}

func systemRootsWith(file string) (*x509.CertPool, error) {
	bundle, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	roots, err := x509.SystemCertPool()
	if err != nil {
		roots = x509.NewCertPool()
	}
	if !roots.AppendCertsFromPEM(bundle) {
		return nil, fmt.Errorf("%s has no certificate in PEM format", file)
	}
	return roots, nil
}

// newLocalTransport returns a transport that uses no proxy, because its addresses belong to this machine.
func newLocalTransport(opt Options) http.RoundTripper {
	tr := http.DefaultTransport.(*http.Transport).Clone()
	tr.Proxy, tr.DisableKeepAlives = nil, true
	return &stallTransport{next: cmp.Or[http.RoundTripper](opt.transport, tr), stall: opt.Stall}
}

// beginsAt reports whether the answer to a read has the bytes from off on. Without a range, it has the whole object.
func beginsAt(answer http.Header, off int64) bool {
	return strings.HasPrefix(cmp.Or(answer.Get("Content-Range"), "bytes 0-"), fmt.Sprintf("bytes %d-", off))
}

// callKey is the key of a call's cancel function in the context of its requests.
type callKey struct{}

// call returns the context of a call. It ends as soon as a request stalls, because minio-go would send the request
// again.
func call(ctx context.Context) (context.Context, context.CancelCauseFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	return context.WithValue(ctx, callKey{}, cancel), cancel
}

// stallTransport ends a request after some time without a byte of a body or a header.
type stallTransport struct {
	next  http.RoundTripper
	stall time.Duration
}

// watched is the timer of one request.
type watched struct {
	cancel context.CancelCauseFunc
	ctx    context.Context
	timer  *time.Timer
	stall  time.Duration
}

func (w *watched) moved() {
	if w.ctx.Err() == nil {
		w.timer.Reset(w.stall)
	}
}

func (w *watched) end() {
	w.timer.Stop()
	w.cancel(nil)
}

// explain returns ErrStalled if the timer ended the request. net/http only reports the end of the context.
func (w *watched) explain(err error) error {
	if cause := context.Cause(w.ctx); err != nil && errors.Is(cause, bucket.ErrStalled) {
		return cause
	}
	return err
}

// RoundTrip implements http.RoundTripper.
func (t *stallTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	w := &watched{stall: t.stall}
	w.ctx, w.cancel = context.WithCancelCause(req.Context())
	w.timer = time.AfterFunc(t.stall, func() {
		err := fmt.Errorf("%w for %v", bucket.ErrStalled, t.stall)
		if pool, ok := t.next.(*http.Transport); ok {
			pool.CloseIdleConnections() // they may be dead too, and each would stall another call
		}
		if end, ok := req.Context().Value(callKey{}).(context.CancelCauseFunc); ok {
			end(err)
		}
		w.cancel(err)
	})
	out := req.Clone(w.ctx)
	if req.Body != nil && req.Body != http.NoBody {
		out.Body = &watchedBody{w: w, rc: req.Body}
	}
	resp, err := t.next.RoundTrip(out)
	if err != nil {
		err = w.explain(err)
		w.end()
		return nil, err
	}
	w.moved()
	resp.Body = &watchedBody{w: w, rc: resp.Body, last: true}
	return resp, nil
}

// watchedBody restarts the timer after every read. The request ends when its last body is closed.
type watchedBody struct {
	w    *watched
	rc   io.ReadCloser
	last bool
}

func (b *watchedBody) Read(p []byte) (int, error) {
	n, err := b.rc.Read(p)
	if n > 0 {
		b.w.moved()
	}
	if err != nil && !errors.Is(err, io.EOF) {
		err = b.w.explain(err)
	}
	return n, err
}

func (b *watchedBody) Close() error {
	err := b.rc.Close()
	if b.last {
		b.w.end()
	}
	return err
}
