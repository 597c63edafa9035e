package admin

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"

	"chronik/internal/client/adminapi"
)

func (f *fake) File(context.Context, int32, string) ([]byte, error) { return []byte("{}"), nil }

func (f *fake) LogLevel(context.Context, int32, string, int32) (adminapi.LogLevel, error) {
	return adminapi.LogLevel{}, nil
}

func TestOtherPagesReadNoLog(t *testing.T) {
	for host, want := range map[string]int{"localhost": http.StatusOK, "example.com": http.StatusForbidden} {
		r := httptest.NewRequest(http.MethodGet, "http://"+host+"/v1/debug/files/log.txt", nil)
		r.Header.Set("Sec-Fetch-Site", "same-origin")
		w := httptest.NewRecorder()
		newServer(&fake{t}).http.Handler.ServeHTTP(w, r)
		if w.Code != want {
			t.Errorf("%s: %d", host, w.Code)
		}
	}
}
