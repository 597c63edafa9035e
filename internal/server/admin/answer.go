package admin

import (
	"encoding/json"
	"errors"
	"net/http"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/client/adminapi"
	"chronik/internal/storage/segment"
)

func writeJSON(w http.ResponseWriter, v any) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(v) // an error means that the client is gone
}

// writeError answers with the error, and with its advice on a line of its own.
func writeError(w http.ResponseWriter, err error) {
	if outdated, ok := errors.AsType[*adminapi.Outdated](err); ok {
		w.Header().Set(adminapi.CodeHeader, string(adminapi.OutdatedPreview))
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusPreconditionFailed)
		writeJSON(w, outdated)
		return
	}

	status := statusOf(err)
	code := adminapi.GeneralCode(status)
	switch {
	case errors.Is(err, api.ErrNoObjectStore):
		code = adminapi.NoObjectStore
		w.Header().Set(adminapi.NoStoreHeader, string(code))
	case code == adminapi.Internal && segment.IsCorruption(err):
		code = adminapi.CorruptReplica
	}
	text := err.Error()
	if advice := hint.Of(err); advice != "" {
		text += "\n" + adminapi.HintPrefix + advice
	}
	w.Header().Set(adminapi.CodeHeader, string(code))
	http.Error(w, text, status)
}

// refuse is http.Error with the general code of the status.
func refuse(w http.ResponseWriter, text string, status int) {
	w.Header().Set(adminapi.CodeHeader, string(adminapi.GeneralCode(status)))
	http.Error(w, text, status)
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

// invalidf returns an error about a parameter: 400.
func invalidf(format string, args ...any) error {
	return api.Errorf(api.ErrInput, format, args...)
}
