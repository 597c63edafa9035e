package admin

import (
	"context"
	"io"
	"net/http"
	"time"

	"chronik/internal/base/codec"
	"chronik/internal/client/adminapi"
)

// maxPreviewBytes is enough for the reset of 100,000 partitions.
const maxPreviewBytes = 16 << 20

type previewKey struct{}

// isPreviewed reports whether the body of a request has the answer of a dry run.
func isPreviewed(r *http.Request) bool { return r.URL.Query().Get(adminapi.PreviewedParam) == "true" }

// previewOf returns the preview that the user has confirmed, or the zero value. A handler needs it only if its target
// moves by itself, as the end of a partition does.
func previewOf[A any](ctx context.Context) A {
	seen, _ := ctx.Value(previewKey{}).(A)
	return seen
}

// actAsPreviewed carries a request out. If it has a preview, a new dry run must agree with that first.
//
// The node keeps nothing between the two requests, so they may reach different nodes. The effect of a change makes its
// own preview outdated, or the preview fixes its target. So a request that is repeated acts once.
func actAsPreviewed[R adminapi.Request[A], A any](
	ctx context.Context, w http.ResponseWriter, r *http.Request, req R, handler func(context.Context, R) (A, error),
) (none A, _ error) {
	if !adminapi.OperationOf(req).TakesPreview() || !isPreviewed(r) {
		return handler(ctx, req)
	}

	var seen A
	if err := readPreview(w, r, &seen); err != nil {
		return none, invalidf("Nothing was changed. With %s=true, the body must be the response of the dry run, with at "+
			"most %d MiB: %v", adminapi.PreviewedParam, maxPreviewBytes>>20, err)
	}
	now, err := handler(ctx, adminapi.AsDryRun(req))
	if err != nil {
		return none, err
	}
	if err := adminapi.CheckPreview(seen, now); err != nil {
		return none, err
	}
	return handler(context.WithValue(ctx, previewKey{}, seen), req)
}

func readPreview(w http.ResponseWriter, r *http.Request, into any) error {
	rc := http.NewResponseController(w)
	_ = rc.SetReadDeadline(time.Now().Add(operateTimeout)) // a test's recorder has no deadline
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxPreviewBytes))
	if err != nil {
		return err
	}

	_ = rc.SetReadDeadline(time.Time{})
	if isEmptyJSON(body) {
		return io.ErrUnexpectedEOF
	}
	return codec.UnmarshalJSON(body, into)
}
