package schemaclient

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
)

// The codes of errors that callers handle.
const (
	CodeNoSubject      = 40401
	CodeNoVersion      = 40402
	CodeNoSchema       = 40403
	CodeSubjectDeleted = 40404
	CodeVersionDeleted = 40406
)

// Error is an answer with which a server refuses a request.
type Error struct {
	Status int `json:"-"`
	// Code is 0 if the answer is not that of a registry.
	Code    int    `json:"error_code"`
	Message string `json:"message"`
}

// Error implements error.
func (e *Error) Error() string {
	if e.Code == 0 {
		return e.Message
	}
	return fmt.Sprintf("%s (error %d)", e.Message, e.Code)
}

// HasCode reports whether err is an Error with one of the codes.
func HasCode(err error, codes ...int) bool {
	e := (*Error)(nil)
	return errors.As(err, &e) && slices.Contains(codes, e.Code)
}

// StatusOf returns the HTTP status of an Error, and 0 for other errors.
func StatusOf(err error) int {
	if e := (*Error)(nil); errors.As(err, &e) {
		return e.Status
	}
	return 0
}

// noRoute reports whether the server does not know a kind of request.
func noRoute(err error) bool {
	return StatusOf(err) == http.StatusMethodNotAllowed ||
		(StatusOf(err) == http.StatusNotFound && HasCode(err, 0, http.StatusNotFound))
}

// UnavailableError means that no server has carried out or refused a request.
type UnavailableError struct {
	// Causes has one error for each server that was tried.
	Causes []error
}

// Error implements error.
func (e *UnavailableError) Error() string {
	var texts []string
	for _, err := range e.Causes {
		texts = append(texts, err.Error())
	}
	return "the schema registry is not available: " + strings.Join(slices.Compact(texts), "; ")
}

// Unwrap returns the causes.
func (e *UnavailableError) Unwrap() []error { return e.Causes }

func unavailable(err error) bool {
	e := (*UnavailableError)(nil)
	return errors.As(err, &e)
}
