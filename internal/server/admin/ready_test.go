package admin

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
)

// returned is a node that has returned.
type returned struct {
	fake
	notReady, behind error
	asked            int
}

func (r *returned) Ready() error { return r.notReady }

func (r *returned) CaughtUp(ctx context.Context) (bool, error) {
	r.asked++
	return true, errors.Join(ctx.Err(), r.behind)
}

// TestReadyWhenCaughtUp: with ?replicas=caught-up, a node that returns is ready when its replicas have caught up, and
// stays ready when they lag later. The source is asked once a second at most, also if the client does not wait for the
// answer.
func TestReadyWhenCaughtUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		src := &returned{fake: fake{t}}
		s := newServer(src)
		get := func(path string, code int, body string) {
			t.Helper()
			ctx, cancel := context.WithCancel(t.Context())
			cancel()
			w := httptest.NewRecorder()
			s.http.Handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil).WithContext(ctx))
			if w.Code != code || w.Body.String() != body+"\n" {
				t.Errorf("%s: %d %q, want %d %q", path, w.Code, w.Body.String(), code, body)
			}
		}
		const path = "/readyz?replicas=caught-up"
		starting, lags := errors.New("starting"), errors.New("t-0 lags")
		election := &api.PartitionNotReadyError{Reason: "t-0 has no leader"}
		for _, step := range []struct {
			notReady, behind error
			code             int
			body             string
			asked            int
		}{
			{starting, nil, http.StatusServiceUnavailable, "starting", 0},
			{election, nil, http.StatusServiceUnavailable, "t-0 has no leader", 0},
			{nil, lags, http.StatusServiceUnavailable, "t-0 lags", 1},
			{nil, nil, http.StatusOK, "ready", 2},
			{nil, lags, http.StatusOK, "ready", 2},
			{election, lags, http.StatusOK, "ready", 2},
			{starting, lags, http.StatusServiceUnavailable, "starting", 2},
			{nil, lags, http.StatusServiceUnavailable, "t-0 lags", 3},
		} {
			src.notReady, src.behind = step.notReady, step.behind
			get(path, step.code, step.body)
			get(path, step.code, step.body)
			if src.asked != step.asked {
				t.Errorf("the source was asked %d times, want %d", src.asked, step.asked)
			}
			time.Sleep(askEvery)
		}
		get("/readyz", http.StatusOK, "ready")

		for _, target := range []string{"/readyz?replicas=all", "/readyz?replicas"} {
			w := httptest.NewRecorder()
			s.http.Handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, target, nil))
			if w.Code != http.StatusBadRequest {
				t.Errorf("%s: status %d", target, w.Code)
			}
			testkit.Golden(t, target, w.Body.String())
		}
	})
}
