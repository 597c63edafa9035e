package admin

import (
	"encoding/json"
	"errors"
	"net/http"
	"strconv"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
)

func writeJSON(w http.ResponseWriter, v any) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(v) // an error means that the client is gone
}

// HintPrefix begins the line of an error response that has the advice.
const HintPrefix = "hint: "

// writeError answers with the error, and with its advice on a line of its own.
func writeError(w http.ResponseWriter, err error) {
	if errors.Is(err, api.ErrNoObjectStore) {
		w.Header().Set(ErrorHeader, NoObjectStore)
	}
	text := err.Error()
	if advice := hint.Of(err); advice != "" {
		text += "\n" + HintPrefix + advice
	}
	http.Error(w, text, statusOf(err))
}

func statusOf(err error) int {
	switch {
	case errors.Is(err, api.ErrInput):
		return http.StatusBadRequest
	case errors.Is(err, api.ErrNotFound), errors.Is(err, api.ErrNoObjectStore):
		return http.StatusNotFound
	case errors.Is(err, api.ErrForbidden):
		return http.StatusForbidden
	case errors.Is(err, api.ErrRefused):
		return http.StatusConflict
	case errors.Is(err, api.ErrUnavailable):
		return http.StatusServiceUnavailable
	}
	return http.StatusInternalServerError
}

// wrong returns an error about a parameter: 400.
func wrong(format string, args ...any) error {
	return api.Errorf(api.ErrInput, format, args...)
}

// intParam reads a query parameter within [lo, hi]; def when it is absent.
func intParam(r *http.Request, name string, def, lo, hi int64) (int64, error) {
	s := r.URL.Query().Get(name)
	if s == "" {
		return def, nil
	}
	v, err := strconv.ParseInt(s, 10, 64)
	if err != nil || v < lo || v > hi {
		return 0, wrong("%s=%q: want a number from %d to %d", name, s, lo, hi)
	}
	return v, nil
}

// boolParam reads a query parameter that is true or false; false when it is absent.
func boolParam(r *http.Request, name string) (bool, error) {
	s := r.URL.Query().Get(name)
	if s != "" && s != "true" && s != "false" {
		return false, wrong("%s=%q: want true or false", name, s)
	}
	return s == "true", nil
}

const (
	maxInt32 = 1<<31 - 1
	maxInt64 = 1<<63 - 1
)
