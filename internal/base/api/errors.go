package api

import (
	"errors"
	"fmt"
)

// ErrNotFound is the error of a Source for a topic, partition or replica that it does not have: 404.
var ErrNotFound = errors.New("not found")

// ErrNoObjectStore is the error of a Source that has no object store: 404, with NoObjectStore in the header
// ErrorHeader.
var ErrNoObjectStore = errors.New("no object store")

// ErrUnavailable is the error of a Source that cannot answer yet: 503.
var ErrUnavailable = errors.New("unavailable")

// ErrRefused is the error of a Source for a request that the cluster cannot carry out in its present state: 409.
var ErrRefused = errors.New("refused")

// ErrForbidden is the error of a Source for a client that lacks a right: 403.
var ErrForbidden = errors.New("forbidden")

// ErrInput is wrapped by errors about parameters that are wrong in themselves, or do not fit the cluster.
var ErrInput = errors.New("wrong parameter")

// ErrConflict is wrapped by errors about actions that the present state does not allow.
var ErrConflict = errors.New("not possible now")

// textError replaces the text of the error that it wraps.
type textError struct {
	text string
	err  error
}

func (e *textError) Error() string { return e.text }
func (e *textError) Unwrap() error { return e.err }

// Errorf returns an error with this text that wraps err.
func Errorf(err error, format string, args ...any) error {
	return &textError{fmt.Sprintf(format, args...), err}
}

// Mark returns err so that it matches mark, too, which is one of the errors of a Source. The text stays that of err.
func Mark(err, mark error) error { return &marked{err, mark} }

type marked struct {
	error
	mark error
}

func (m *marked) Unwrap() []error { return []error{m.error, m.mark} }
