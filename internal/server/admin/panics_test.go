package admin

import (
	"bytes"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"chronik/internal/security/acl"
)

func TestPanicOfAHandlerIsLogged(t *testing.T) {
	var log bytes.Buffer
	s := httptest.NewUnstartedServer(nil)
	s.Config = newGuarded(Options{Log: slog.New(slog.NewTextHandler(&log, nil))}, acl.AdminListener, 1).http
	s.Config.Handler = http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic("a bug") })
	s.Start()
	if resp, err := s.Client().Get(s.URL); err == nil {
		_ = resp.Body.Close()
		t.Error("the request got an answer")
	}
	s.Close()

	for _, want := range []string{`level=ERROR msg="handler panic`, "a bug", "panics_test.go"} {
		if !strings.Contains(log.String(), want) {
			t.Errorf("the log lacks %q:\n%s", want, &log)
		}
	}
}
