package stores

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"github.com/minio/minio-go/v7"

	"chronik/internal/objstore/bucket"
)

// copyStep is the length of a read of copyBytes. One request is enough for an object of 16 MiB, the usual size.
const copyStep = 16<<20 + 1

// Copy implements bucket.Bucket.
// The server answers 200 before it begins, and puts a later error into the body. So only a body
// with the ETag of the copy means success.
func (s *s3Bucket) Copy(ctx context.Context, from, to string) error {
	if err := errors.Join(bucket.CheckName(from), bucket.CheckName(to)); err != nil {
		return opError("copy", s, from, err)
	}
	if s.cannotCopy.Load() {
		return copyBytes(ctx, s, from, to)
	}
	request, cancel := call(ctx)
	defer cancel(nil)
	var made minio.UploadInfo
	err := s.do(request, func() (err error) {
		made, err = s.core.Client.CopyObject(request, minio.CopyDestOptions{Bucket: s.bucket, Object: s.prefix + to},
			minio.CopySrcOptions{Bucket: s.bucket, Object: s.prefix + from})
		return err
	})
	answer := minio.ToErrorResponse(err)
	switch {
	case answer.StatusCode == http.StatusNotImplemented || answer.StatusCode == http.StatusMethodNotAllowed:
		s.cannotCopy.Store(true)
		return copyBytes(ctx, s, from, to)
	case err == nil && made.ETag == "", answer.StatusCode == http.StatusOK && answer.XMLName.Local == "":
		// Neither a result nor an error: the server may have taken the request for the PUT of an empty object.
		return copyBytes(ctx, s, from, to)
	}
	return s.wrap(request, "copy", from, err)
}

// copyBytes reads an object and writes it under another name.
func copyBytes(ctx context.Context, b bucket.Bucket, from, to string) error {
	var data []byte
	for len(data) <= bucket.MaxObjectBytes { // Put refuses more
		at := len(data)
		data = slices.Grow(data, copyStep)
		n, err := b.ReadAt(ctx, from, data[at:at+copyStep], int64(at))
		if err != nil {
			return err
		}
		data = data[:at+n]
		if n < copyStep {
			break
		}
	}
	return b.Put(ctx, to, data)
}
