package api

import (
	"errors"
	"fmt"
)

// The kinds of errors. Package admin answers each with the HTTP status in its comment.
var (
	// ErrInput: a parameter is wrong in itself, or does not fit the cluster (400).
	ErrInput = errors.New("wrong parameter")
	// ErrForbidden: the client lacks a permission (403).
	ErrForbidden = errors.New("forbidden")
	// ErrNotFound: the topic, partition, replica or mirror does not exist (404).
	ErrNotFound = errors.New("not found")
	// ErrNoObjectStore: the node has no object store (404).
	ErrNoObjectStore = errors.New("no object store")
	// ErrRefused: the cluster cannot carry out the request in its present state (409).
	ErrRefused = errors.New("refused")
	// ErrConflict is ErrRefused for the requests that package operate answers (409).
	ErrConflict = errors.New("not possible now")
	// ErrUnavailable: the node cannot answer yet (503).
	ErrUnavailable = errors.New("unavailable")
	// ErrOutcomeUnknown marks the failure of a change that may have had its effect.
	ErrOutcomeUnknown = errors.New("the outcome is unknown")
)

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

// Mark returns err so that it matches mark, too, which is one of the kinds of errors. The text stays that of err.
func Mark(err, mark error) error { return &marked{err, mark} }

type marked struct {
	error
	mark error
}

func (m *marked) Unwrap() []error { return []error{m.error, m.mark} }
