package stores

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/streaming"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blob"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blockblob"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"

	"chronik/internal/base/task"
	"chronik/internal/objstore/bucket"
)

const (
	// azureVersion is the version of Azure's protocol. The SDK's own is too new for emulators and some regions.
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
	client    *container.Client
	transport http.RoundTripper // unlike an http.Client, it follows no redirect, and puts no SAS into errors
	login     *azureLogin
	container string
	prefix    string // empty, or ending in a slash
	url       string
	// cannotCopy is set once the server has refused a copy that was possible.
	cannotCopy atomic.Bool
}

// openAzure reads azure://account/container/prefix?endpoint=URL.
func openAzure(u *url.URL, opt Options) (*azureBucket, error) {
	name, rest, _ := strings.Cut(strings.TrimPrefix(u.Path, "/"), "/")
	if !azureAccount.MatchString(u.Host) || !azureContainer.MatchString(name) {
		return nil, errors.New("want azure://account/container/prefix, with the names of both in lower case")
	}
	q, err := url.ParseQuery(u.RawQuery)
	if err != nil || len(q) > 1 || len(q["endpoint"]) != len(q) || (q.Has("endpoint") && q.Get("endpoint") == "") {
		return nil, errors.New("its only parameter is endpoint; a SAS belongs into AZURE_STORAGE_SAS_TOKEN")
	}
	a := &azureBucket{transport: newTransport(opt, azureBundle), container: name, url: u.String()}
	a.prefix, err = prefixOf(rest)
	if err != nil {
		return nil, err
	}
	a.login, err = newAzureLogin(u.Host, a.transport, opt)
	if err != nil {
		return nil, err
	}
	endpoint, err := url.Parse(cmp.Or(q.Get("endpoint"), a.login.endpoint))
	if err != nil || !isEndpoint(&url.URL{Scheme: endpoint.Scheme, Host: endpoint.Host}) ||
		endpoint.User != nil || endpoint.RawQuery != "" {
		return nil, errors.New("its endpoint is not https://host or http://host:port/account")
	}
	if a.login.tokens != nil && endpoint.Scheme != "https" {
		return nil, errors.New("the token of an identity is sent only to an endpoint with https://")
	}

	options := &container.ClientOptions{ClientOptions: azcore.ClientOptions{
		Transport:       a,
		PerCallPolicies: []policy.Policy{a.login},
		Retry:           policy.RetryOptions{MaxRetries: -1}, // do repeats, also after a broken download
	}}
	address := endpoint.JoinPath(name)
	address.RawQuery = a.login.sas.Encode()
	if a.login.key == nil {
		a.client, err = container.NewClientWithNoCredential(address.String(), options)
	} else {
		a.client, err = container.NewClientWithSharedKeyCredential(address.String(), a.login.key, options)
	}
	return a, err
}

// String implements bucket.Bucket.
func (a *azureBucket) String() string { return a.url }

// Create implements bucket.Bucket.
func (a *azureBucket) Create(context.Context) error { return nil }

func (a *azureBucket) blob(name string) *blockblob.Client {
	return a.client.NewBlockBlobClient(a.prefix + name)
}

// do sends a request until it succeeds, or until another try is of no use.
func (a *azureBucket) do(ctx context.Context, send func() error) error {
	err := a.repeat(ctx, func() error {
		for try := 1; ctx.Err() == nil; try++ {
			err := send()
			if err != nil && ctx.Err() != nil {
				break
			}
			if try == tries || !isDisconnect(err) || errors.Is(err, bucket.ErrStalled) {
				return err
			}
			if !task.Sleep(ctx, time.Duration(try)*azurePause) {
				return &interruptedError{last: err, cause: context.Cause(ctx)}
			}
		}
		return context.Cause(ctx)
	})
	if unexpected, ok := errors.AsType[*azcore.ResponseError](err); ok { // its text has the whole response
		return refusal{status: unexpected.StatusCode, message: notAzure}
	}
	if meaning := azureErrors[refusalOf(err).code]; meaning != nil {
		return fmt.Errorf("%w: %w", meaning, err)
	}
	return err
}

// Do implements policy.Transporter. The SDK gets only successes, because it would read a response of any size, and
// quote it in errors and logs.
func (a *azureBucket) Do(req *http.Request) (*http.Response, error) {
	resp, err := a.transport.RoundTrip(req)
	switch {
	case err != nil:
		return nil, &url.Error{Op: req.Method, URL: shown(req.URL), Err: err}
	case resp.StatusCode >= http.StatusMultipleChoices:
		err = a.refusalIn(resp)
	case resp.Header.Get("X-Ms-Request-Id") == "":
		err = refusal{status: resp.StatusCode, message: notAzure}
	case req.Method != http.MethodGet || req.URL.Query().Has("comp"): // ReadAt bounds a download
		resp.Body = http.MaxBytesReader(nil, resp.Body, maxPageBytes)
	}
	if err != nil {
		_ = resp.Body.Close() // only read
		return nil, err
	}
	return resp, nil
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
	err := a.do(ctx, func() error {
		wanted := blob.HTTPRange{Offset: off, Count: int64(len(p))}
		var resp *http.Response
		download, err := a.blob(name).DownloadStream(policy.WithCaptureResponse(ctx, &resp),
			&blob.DownloadStreamOptions{Range: wanted})
		if err != nil {
			return err
		}
		defer func() { _ = download.Body.Close() }() // only read

		if size := resp.ContentLength; size < 0 || size > wanted.Count || !beginsAt(resp.Header, off) {
			return refusal{status: resp.StatusCode, message: "the server ignores ranges"}
		}
		n, err = io.ReadFull(download.Body, p[:resp.ContentLength])
		if err != nil {
			return fmt.Errorf("at byte %d: %w", off+int64(n), err)
		}
		return nil
	})
	if refusalOf(err).status == http.StatusRequestedRangeNotSatisfiable {
		return 0, nil // the object ends at or before off
	}
	return n, opError("read", a, name, err)
}

// Put implements bucket.Bucket.
func (a *azureBucket) Put(ctx context.Context, name string, data []byte) error {
	return a.put(ctx, name, data, nil)
}

// PutIfAbsent implements bucket.Bucket.
func (a *azureBucket) PutIfAbsent(ctx context.Context, name string, data []byte) error {
	return a.put(ctx, name, data, new(azcore.ETagAny))
}

func (a *azureBucket) put(ctx context.Context, name string, data []byte, ifNoneMatch *azcore.ETag) error {
	if err := bucket.CheckPut(name, data); err != nil {
		return opError("write", a, name, err)
	}
	sum := md5.Sum(data)
	options := &blockblob.UploadOptions{
		TransactionalValidation: blob.TransferValidationTypeMD5(sum[:]),
		AccessConditions: &blob.AccessConditions{
			ModifiedAccessConditions: &blob.ModifiedAccessConditions{IfNoneMatch: ifNoneMatch},
		},
	}
	return opError("write", a, name, a.do(ctx, func() error {
		_, err := a.blob(name).Upload(ctx, streaming.NopCloser(bytes.NewReader(data)), options)
		return err
	}))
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
	empty, sumOfNothing := false, md5.Sum(nil)
	err := a.do(ctx, func() error {
		signature, signErr := a.login.readerSAS(a.container, a.prefix+from)
		bearer, tokenErr := a.login.bearer(ctx)
		if err := cmp.Or(signErr, tokenErr); err != nil {
			return err
		}
		made, err := a.blob(to).UploadBlobFromURL(ctx, a.blob(from).URL()+signature,
			&blockblob.UploadBlobFromURLOptions{CopySourceAuthorization: bearer})
		empty = bytes.Equal(made.ContentMD5, sumOfNothing[:]) // an emulator may ignore the source
		return err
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
	err := a.do(ctx, func() error {
		// A snapshot of the blob would forbid the deletion.
		_, err := a.blob(name).Delete(ctx, &blob.DeleteOptions{DeleteSnapshots: new(blob.DeleteSnapshotsOptionTypeInclude)})
		return err
	})
	if errors.Is(err, bucket.ErrNotFound) {
		return nil
	}
	return opError("delete", a, name, err)
}

// List implements bucket.Bucket.
func (a *azureBucket) List(ctx context.Context, dir string, fn func(bucket.Object) error) error {
	dir, _ = bucket.SplitFrom(dir) // deleted blobs cost a listing nothing
	return a.pages(ctx, dir, "", func(page *container.BlobHierarchyListSegment) error {
		for _, b := range page.BlobItems {
			name, about := strings.TrimPrefix(valueOf(b.Name), a.prefix), valueOf(b.Properties)
			// Only an account with a hierarchical namespace has directories.
			if bucket.CheckName(name) != nil || valueOf(about.ResourceType) == "directory" {
				continue // no object of this package
			}
			if about.LastModified == nil || about.ContentLength == nil {
				return opError("list", a, name, errors.New(notAzure))
			}
			err := fn(bucket.Object{
				Name: name, Size: *about.ContentLength, Modified: about.LastModified.UTC(),
				Archived: valueOf(about.AccessTier) == blob.AccessTierArchive,
			})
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
	err := a.pages(ctx, dir, "/", func(page *container.BlobHierarchyListSegment) error {
		for _, found := range page.BlobPrefixes {
			sub := strings.TrimSuffix(strings.TrimPrefix(valueOf(found.Name), a.prefix+dir), "/")
			if bucket.CheckName(sub) == nil {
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
func (a *azureBucket) pages(
	ctx context.Context, dir, delimiter string, fn func(*container.BlobHierarchyListSegment) error,
) error {
	if err := bucket.CheckDir(dir); err != nil {
		return opError("list", a, dir, err)
	}
	for marker := (*string)(nil); ; {
		var page *container.BlobHierarchyListSegment
		err := a.do(ctx, func() (err error) {
			var next *string
			page, next, err = a.page(ctx, a.prefix+dir, delimiter, marker)
			if err == nil {
				marker = next
			}
			return err
		})
		if err != nil {
			return opError("list", a, dir, err)
		}
		if page == nil { // the SDK takes any XML, and an empty body, for a listing
			return opError("list", a, dir, errors.New(notAzure))
		}
		if err := fn(page); err != nil || valueOf(marker) == "" {
			return err
		}
	}
}

// page returns one page and the marker of the next one. It makes a new pager, because one that has failed stays so.
func (a *azureBucket) page(
	ctx context.Context, prefix, delimiter string, marker *string,
) (*container.BlobHierarchyListSegment, *string, error) {
	size := new(int32(bucket.PageObjects))
	if delimiter != "" {
		options := &container.ListBlobsHierarchyOptions{Prefix: &prefix, Marker: marker, MaxResults: size}
		resp, err := a.client.NewListBlobsHierarchyPager(delimiter, options).NextPage(ctx)
		return resp.Segment, resp.NextMarker, err
	}

	options := &container.ListBlobsFlatOptions{Prefix: &prefix, Marker: marker, MaxResults: size}
	resp, err := a.client.NewListBlobsFlatPager(options).NextPage(ctx)
	if resp.Segment == nil {
		return nil, nil, err
	}
	return &container.BlobHierarchyListSegment{BlobItems: resp.Segment.BlobItems}, resp.NextMarker, err
}

// valueOf returns a field of a response, or its zero value if the server has left it out.
func valueOf[T any](field *T) T { return *cmp.Or(field, new(T)) }
