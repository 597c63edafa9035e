package stores

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"encoding/base64"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"chronik/internal/base/task"
	"chronik/internal/objstore/bucket"
)

const (
	// azureVersion is the version of Azure's protocol. The text that a SAS signs depends on it.
	azureVersion = "2021-08-06"
	// azurePause is the pause after the first disconnect. It grows with each try.
	azurePause = 200 * time.Millisecond
	// maxPageBytes bounds a page of a listing, and maxAnswerBytes an error or a token.
	maxPageBytes, maxAnswerBytes = 16 << 20, 64 << 10
)

var (
	azureAccount   = regexp.MustCompile(`^[a-z0-9]{3,24}$`)
	azureContainer = regexp.MustCompile(`^[a-z0-9][a-z0-9-]{1,61}[a-z0-9]$`)
	// azureErrors has the meanings of Azure's codes. A status alone proves nothing: a proxy may have sent it.
	azureErrors = map[string]error{
		"BlobNotFound": bucket.ErrNotFound, "BlobAlreadyExists": bucket.ErrExists, "ConditionNotMet": bucket.ErrExists,
		"BlobArchived": bucket.ErrArchived, "BlobBeingRehydrated": bucket.ErrArchived,
	}
)

// azureBucket is a Bucket in a container of Azure Blob Storage. Its objects are block blobs.
type azureBucket struct {
	retrier
	transport http.RoundTripper // unlike a client, it follows no redirect, and puts no SAS into errors
	login     *azureLogin
	endpoint  *url.URL
	container string
	prefix    string // empty, or ending in a slash
	url       string
	// cannotCopy is set once the server has refused a copy that was possible.
	cannotCopy atomic.Bool
}

// openAzure reads azure://account/container/prefix?endpoint=URL.
func openAzure(u *url.URL, opt Options) (*azureBucket, error) {
	container, rest, _ := strings.Cut(strings.TrimPrefix(u.Path, "/"), "/")
	if !azureAccount.MatchString(u.Host) || !azureContainer.MatchString(container) {
		return nil, errors.New("want azure://account/container/prefix, with the names of both in lower case")
	}
	q, err := url.ParseQuery(u.RawQuery)
	if err != nil || len(q) > 1 || len(q["endpoint"]) != len(q) || (q.Has("endpoint") && q.Get("endpoint") == "") {
		return nil, errors.New("its only parameter is endpoint; a SAS belongs into AZURE_STORAGE_SAS_TOKEN")
	}
	a := &azureBucket{transport: newTransport(opt, azureBundle), container: container, url: u.String()}
	a.prefix, err = prefixOf(rest)
	if err != nil {
		return nil, err
	}
	a.login, err = newAzureLogin(u.Host, a.transport, opt)
	if err != nil {
		return nil, err
	}
	a.endpoint, err = url.Parse(cmp.Or(q.Get("endpoint"), a.login.endpoint))
	if err != nil || !isEndpoint(&url.URL{Scheme: a.endpoint.Scheme, Host: a.endpoint.Host}) ||
		a.endpoint.User != nil || a.endpoint.RawQuery != "" {
		return nil, errors.New("its endpoint is not https://host or http://host:port/account")
	}
	if a.login.tokens != nil && a.endpoint.Scheme != "https" {
		return nil, errors.New("the token of an identity is sent only to an endpoint with https://")
	}
	return a, nil
}

// String implements bucket.Bucket.
func (a *azureBucket) String() string { return a.url }

// Create implements bucket.Bucket.
func (a *azureBucket) Create(context.Context) error { return nil }

// azureRequest is a request for an object, or for the container if it has no name.
type azureRequest struct {
	method, name string
	query        url.Values
	header       map[string]string
	body         []byte
	// read gets an answer that reports a success. It runs again for each try.
	read func(*http.Response) error
}

// urlOf returns the address of an object, or that of the container for "".
func (a *azureBucket) urlOf(name string) *url.URL {
	u := *a.endpoint
	u.Path = strings.TrimSuffix(u.Path, "/") + "/" + a.container
	if name != "" {
		u.Path += "/" + a.prefix + name
	}
	return &u
}

// do sends a request until it succeeds, or until another try is of no use.
func (a *azureBucket) do(ctx context.Context, r azureRequest) error {
	err := a.repeat(ctx, func() error {
		for try := 1; ; try++ {
			err := a.send(ctx, r)
			if try == tries || !isDisconnect(err) || errors.Is(err, bucket.ErrStalled) {
				return err
			}
			if !task.Sleep(ctx, time.Duration(try)*azurePause) {
				return &interruptedError{last: err, cause: context.Cause(ctx)}
			}
		}
	})
	if meaning := azureErrors[refusalOf(err).code]; meaning != nil {
		return fmt.Errorf("%w: %w", meaning, err)
	}
	return err
}

func (a *azureBucket) send(ctx context.Context, r azureRequest) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	address := a.urlOf(r.name).String()
	req, err := http.NewRequestWithContext(ctx, r.method, address, bytes.NewReader(r.body))
	if err != nil {
		return err
	}
	req.URL.RawQuery = r.query.Encode()
	req.Header.Set("X-Ms-Version", azureVersion)
	req.Header.Set("X-Ms-Date", time.Now().UTC().Format(http.TimeFormat))
	for name, value := range r.header {
		req.Header.Set(name, value)
	}
	if err := a.login.authorize(req); err != nil {
		return err
	}
	resp, err := a.transport.RoundTrip(req)
	if err != nil {
		return &url.Error{Op: r.method, URL: address, Err: err}
	}
	defer func() { _ = resp.Body.Close() }() // only read
	switch {
	case resp.StatusCode >= http.StatusMultipleChoices:
		return a.refusalIn(resp)
	case resp.Header.Get("X-Ms-Request-Id") == "":
		return refusal{status: resp.StatusCode, message: notAzure}
	case r.read != nil:
		return r.read(resp)
	}
	return nil
}

const notAzure = "the response is not from Azure Blob Storage"

// refusalIn reads the error in an answer. It takes only the first line of the message: the others have a request id and
// a time, and the details may quote credentials.
func (a *azureBucket) refusalIn(resp *http.Response) refusal {
	var body struct{ Code, Message string }
	_ = xml.NewDecoder(io.LimitReader(resp.Body, maxAnswerBytes)).Decode(&body) // some errors have only the header
	r := refusal{status: resp.StatusCode, code: cmp.Or(resp.Header.Get("X-Ms-Error-Code"), body.Code)}
	r.message, _, _ = strings.Cut(body.Message, "\n")
	switch {
	case r.code == "":
		r.message = notAzure
	case a.login.anonymous() && !isTemporaryStatus(r.status):
		r.message = "the request had no credentials, because the environment of this process names none: " + r.message
	}
	return r
}

// ReadAt implements bucket.Bucket.
func (a *azureBucket) ReadAt(ctx context.Context, name string, p []byte, off int64) (n int, _ error) {
	if err := bucket.CheckName(name); err != nil || len(p) == 0 {
		return 0, opError("read", a, name, err)
	}
	err := a.do(ctx, azureRequest{
		method: http.MethodGet, name: name,
		header: map[string]string{"X-Ms-Range": fmt.Sprintf("bytes=%d-%d", off, off+int64(len(p))-1)},
		read: func(resp *http.Response) (err error) {
			if size := resp.ContentLength; size < 0 || size > int64(len(p)) || !beginsAt(resp.Header, off) {
				return refusal{status: resp.StatusCode, message: "the server ignores ranges"}
			}
			n, err = io.ReadFull(resp.Body, p[:resp.ContentLength])
			if err != nil {
				return fmt.Errorf("at byte %d: %w", off+int64(n), err)
			}
			return nil
		},
	})
	if refusalOf(err).status == http.StatusRequestedRangeNotSatisfiable {
		return 0, nil // the object ends at or before off
	}
	return n, opError("read", a, name, err)
}

// Put implements bucket.Bucket.
func (a *azureBucket) Put(ctx context.Context, name string, data []byte) error {
	return a.put(ctx, name, data, map[string]string{})
}

// PutIfAbsent implements bucket.Bucket.
func (a *azureBucket) PutIfAbsent(ctx context.Context, name string, data []byte) error {
	return a.put(ctx, name, data, map[string]string{"If-None-Match": "*"})
}

func (a *azureBucket) put(ctx context.Context, name string, data []byte, header map[string]string) error {
	if err := bucket.CheckPut(name, data); err != nil {
		return opError("write", a, name, err)
	}
	header["X-Ms-Blob-Type"], header["Content-Md5"] = "BlockBlob", contentMD5(data)
	return opError("write", a, name,
		a.do(ctx, azureRequest{method: http.MethodPut, name: name, header: header, body: data}))
}

func contentMD5(data []byte) string {
	sum := md5.Sum(data)
	return base64.StdEncoding.EncodeToString(sum[:])
}

// Copy implements bucket.Bucket.
// It sends "Put Blob From URL", because "Copy Blob" shows an empty object until it has ended.
//
// The server reads the source like another client, so an account's firewall may refuse it. And it reports all failures
// of that read with one code. Therefore Copy reads and writes the bytes after a refusal, which also finds its cause.
func (a *azureBucket) Copy(ctx context.Context, from, to string) error {
	if err := errors.Join(bucket.CheckName(from), bucket.CheckName(to)); err != nil {
		return opError("copy", a, from, err)
	}
	if a.cannotCopy.Load() {
		return copyBytes(ctx, a, from, to)
	}
	source, empty := a.urlOf(from), false
	source.RawQuery = a.login.readerSAS(a.container + "/" + a.prefix + from).Encode()
	err := a.do(ctx, azureRequest{
		method: http.MethodPut, name: to,
		header: map[string]string{"X-Ms-Blob-Type": "BlockBlob", copySource: source.String()},
		read: func(resp *http.Response) error {
			empty = resp.Header.Get("Content-Md5") == contentMD5(nil) // an emulator may ignore the source
			return nil
		},
	})
	if !empty && (refusalOf(err).status == 0 || isBusy(err)) {
		return opError("copy", a, from, err)
	}
	failed := copyBytes(ctx, a, from, to)
	if failed == nil && err != nil && !isTemporaryStatus(refusalOf(err).status) {
		a.cannotCopy.Store(true)
	}
	return failed
}

// Delete implements bucket.Bucket.
func (a *azureBucket) Delete(ctx context.Context, name string) error {
	if err := bucket.CheckName(name); err != nil {
		return opError("delete", a, name, err)
	}
	err := a.do(ctx, azureRequest{
		method: http.MethodDelete, name: name,
		header: map[string]string{"X-Ms-Delete-Snapshots": "include"}, // otherwise a snapshot forbids it
	})
	if errors.Is(err, bucket.ErrNotFound) {
		return nil
	}
	return opError("delete", a, name, err)
}

// azurePage is a page of a listing.
type azurePage struct {
	XMLName xml.Name `xml:"EnumerationResults"`
	Blobs   []struct {
		Name     string
		Size     int64  `xml:"Properties>Content-Length"`
		Modified string `xml:"Properties>Last-Modified"`
		// Only an account with a hierarchical namespace names the type.
		Type string `xml:"Properties>ResourceType"`
		Tier string `xml:"Properties>AccessTier"`
	} `xml:"Blobs>Blob"`
	Dirs       []string `xml:"Blobs>BlobPrefix>Name"`
	NextMarker string
}

// List implements bucket.Bucket.
func (a *azureBucket) List(ctx context.Context, dir string, fn func(bucket.Object) error) error {
	return a.pages(ctx, dir, url.Values{}, func(page *azurePage) error {
		for _, b := range page.Blobs {
			name := strings.TrimPrefix(b.Name, a.prefix)
			if bucket.CheckName(name) != nil || b.Type == "directory" {
				continue // no object of this package
			}
			modified, err := http.ParseTime(b.Modified)
			if err != nil {
				return opError("list", a, name, err)
			}
			err = fn(bucket.Object{Name: name, Size: b.Size, Modified: modified, Archived: b.Tier == "Archive"})
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// Dirs implements bucket.Bucket.
func (a *azureBucket) Dirs(ctx context.Context, dir string) ([]string, error) {
	dirs := map[string]bool{}
	err := a.pages(ctx, dir, url.Values{"delimiter": {"/"}}, func(page *azurePage) error {
		for _, name := range page.Dirs {
			if sub := strings.TrimSuffix(strings.TrimPrefix(name, a.prefix+dir), "/"); bucket.CheckName(sub) == nil {
				dirs[sub] = true
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return slices.Sorted(maps.Keys(dirs)), nil
}

// pages calls fn for each page of a listing. A page may be empty although others follow.
func (a *azureBucket) pages(ctx context.Context, dir string, query url.Values, fn func(*azurePage) error) error {
	if err := bucket.CheckDir(dir); err != nil {
		return opError("list", a, dir, err)
	}
	maps.Copy(query, url.Values{"restype": {"container"}, "comp": {"list"}, "maxresults": {strconv.Itoa(bucket.PageObjects)}})
	if a.prefix+dir != "" {
		query.Set("prefix", a.prefix+dir)
	}
	for {
		var page *azurePage
		err := a.do(ctx, azureRequest{method: http.MethodGet, query: query, read: func(resp *http.Response) error {
			page = &azurePage{}
			return xml.NewDecoder(io.LimitReader(resp.Body, maxPageBytes)).Decode(page)
		}})
		if err != nil {
			return opError("list", a, dir, err)
		}
		if err := fn(page); err != nil || page.NextMarker == "" {
			return err
		}
		query.Set("marker", page.NextMarker)
	}
}
