package admin

import (
	"log/slog"
	"strings"
)

// httpErrors takes the log of net/http. Most of its lines are about clients, such as failed TLS handshakes. But it also
// recovers the panic of a handler and closes the connection, and that must not pass in silence.
type httpErrors struct{ log *slog.Logger }

// Write implements io.Writer.
func (h httpErrors) Write(line []byte) (int, error) {
	text := strings.TrimSpace(string(line))
	if _, report, found := strings.Cut(text, ": panic serving "); found {
		cause, stack, _ := strings.Cut(report, "\n")
		h.log.Error("handler panic: the HTTP connection is closed", "panic", cause, "stack", stack)
	} else {
		h.log.Debug(text)
	}
	return len(line), nil
}
