package stores

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"syscall"

	"github.com/minio/minio-go/v7"

	"chronik/internal/objstore/bucket"
)

// refusal is an answer of a server that reports an error.
type refusal struct {
	status int
	// code is empty if the answer is not one of an object store.
	code, message string
}

func (r refusal) Error() string {
	return cmp.Or(r.code, fmt.Sprint("status ", r.status)) + ": " + r.message
}

// refusalOf returns the server's answer in an error. Its status is 0 if there is none.
func refusalOf(err error) refusal {
	if r, ok := errors.AsType[minio.ErrorResponse](err); ok {
		return refusal{r.StatusCode, r.Code, r.Message}
	}
	r, _ := errors.AsType[refusal](err)
	return r
}

// maxAnswer is the number of bytes of an error that Explain quotes.
const maxAnswer = 200

// Codes with which servers refuse a write for lack of space.
var fullCodes = []string{"XMinioStorageFull", "XMinioAdminBucketQuotaExceeded", "QuotaExceeded"}

// Codes with which S3 refuses credentials, although the status is 400.
var deniedCodes = []string{"ExpiredToken", "InvalidToken"}

// Explain returns the cause of a failed call in short words, and the remedy. Neither names an object, so all calls that
// fail for one cause get the same texts. An error that is not of a store keeps its text, and has no remedy.
func Explain(err error) (reason, advice string) {
	e, ofStore := errors.AsType[*bucket.Error](err)
	ofIdentity, noCredentials := errors.AsType[*credentialError](err)
	_, interrupted := errors.AsType[*interruptedError](err)
	switch {
	case err == nil:
		return "", ""
	case noCredentials:
		return ofIdentity.explain()
	case errors.Is(err, bucket.ErrStalled), errors.Is(err, context.DeadlineExceeded) && !interrupted:
		return "the object store does not answer", "check the object store, and the network on the way to it"
	case errors.Is(err, bucket.ErrArchived):
		return "objects are in an archive class of the object store", bucket.ThawAdvice
	case !ofStore:
		return shorten(err.Error()), ""
	}
	r := refusalOf(err)
	answer := shorten(e.Err.Error())
	if r == (refusal{}) {
		answer = shorten(innermost(e.Err).Error())
	}
	_, unreached := errors.AsType[*url.Error](err)
	switch {
	case isFull(err, r):
		return "the object store is full: " + answer, "give the object store more space, or raise its quota"
	case r.status == http.StatusNotImplemented && e.Op == "write":
		return "the object store does not support a write: " + answer,
			"Chronik needs conditional writes, which are PUT with If-None-Match: use a store that has them"
	case strings.HasPrefix(r.code, "BlobImmutable"):
		return "the object store refuses changes: " + answer,
			"use a container without an immutability policy or a legal hold"
	case strings.HasPrefix(e.Store, "azure:") && isDenied(r):
		return "the object store refuses access: " + answer, azurePermissions
	case isDenied(r):
		return "the object store refuses access: " + answer,
			"the nodes need a valid key with the permissions GetObject, PutObject, DeleteObject and ListBucket"
	case errors.Is(err, fs.ErrPermission), errors.Is(err, syscall.EROFS):
		return "the object store " + e.Store + " refuses access: " + answer,
			"check the path in object_store.url; the nodes must be allowed to read and write there"
	case errors.Is(err, fs.ErrNotExist):
		return "the object store " + e.Store + " fails: " + answer, "make its directory, or mount its disk"
	case errors.Is(err, syscall.ENOTDIR):
		return "the object store " + e.Store + " fails: " + answer, "check the path in object_store.url"
	case isBusy(err):
		return "the object store is overloaded: " + answer, "raise the store's limit for requests, or lower its load"
	case isUntrusted(err):
		return "the certificate of the object store is not trusted: " + answer,
			"check the certificate, or name the file of its CA in " + s3Bundle + " for S3, or " + azureBundle +
				" for Azure"
	case unreached:
		return "the object store cannot be reached: " + networkFailure(e.Err),
			"check that the object store runs, and that the nodes reach it at object_store.url"
	}
	return "the object store fails: " + answer, "check the object store; the logs of the nodes have its whole response"
}

const azurePermissions = "the nodes need a valid account key, a SAS that may read, write, delete and list, or " +
	"the role Storage Blob Data Contributor; the account's firewall must let them in"

func isFull(err error, r refusal) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) ||
		r.status == http.StatusInsufficientStorage || slices.Contains(fullCodes, r.code)
}

func isDenied(r refusal) bool {
	return r.status == http.StatusUnauthorized || r.status == http.StatusForbidden ||
		slices.Contains(deniedCodes, r.code)
}

// networkFailure describes a request that got no answer. The text of minio-go for a closed connection has the URL.
func networkFailure(err error) string {
	text := innermost(err).Error()
	if strings.HasPrefix(text, "Connection closed by foreign host") {
		return "it closes the connection"
	}
	return shorten(text)
}

func innermost(err error) error {
	for next := errors.Unwrap(err); next != nil; next = errors.Unwrap(err) {
		err = next
	}
	return err
}

// shorten returns the beginning of a text, in one line.
func shorten(text string) string {
	text = strings.Join(strings.Fields(text), " ")
	if len(text) > maxAnswer {
		return strings.ToValidUTF8(text[:maxAnswer], "") + "…"
	}
	return text
}
