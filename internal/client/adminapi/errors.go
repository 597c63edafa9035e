package adminapi

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
)

const (
	// CodeHeader has the Code of an answer that is an error.
	CodeHeader = "Chronik-Error-Code"
	// NoStoreHeader repeats the code NoObjectStore, and never has another one.
	NoStoreHeader = "Chronik-Error"
	// HintPrefix begins the line of such an answer that has the advice.
	HintPrefix = "hint: "
)

// Code names an error for programs. A released code keeps its meaning.
type Code string

// The codes. Codes has their meanings.
const (
	InvalidRequest  Code = "invalid-request"
	LoginRequired   Code = "login-required"
	Forbidden       Code = "forbidden"
	NotFound        Code = "not-found"
	NoObjectStore   Code = "no-object-store"
	UnknownRoute    Code = "unknown-route"
	Conflict        Code = "conflict"
	TopicExists     Code = "topic-exists"
	OutdatedPreview Code = "outdated-preview"
	WrongNode       Code = "wrong-node"
	Internal        Code = "internal"
	CorruptReplica  Code = "damaged-replica"
	Unavailable     Code = "unavailable"
)

// Codes has all codes with their HTTP statuses. The first code of a status is its general one.
var Codes = []struct {
	Status  int
	Code    Code
	Meaning string
}{
	{400, InvalidRequest, "A parameter or the body is wrong."},
	{401, LoginRequired, "The credentials are missing or wrong."},
	{403, Forbidden, "The user lacks the permission, or the request lacks TLS, or a page of another origin sent it."},
	{404, NotFound, "The thing that the request names does not exist."},
	{404, NoObjectStore, "The request needs an object store, and the node has none."},
	{404, UnknownRoute, "The node has no such path. Its release may be too old."},
	{405, UnknownRoute, "The node has this path only with another method."},
	{409, Conflict, "The cluster cannot do this in its present state, or has no node with this id."},
	{409, TopicExists, "`POST /v1/topics` names a topic that exists."},
	{412, OutdatedPreview, "The preview in the request no longer holds. The response is JSON, and has a new one."},
	{421, WrongNode, "The request names another node or another cluster."},
	{500, Internal, "The node has failed in another way."},
	{500, CorruptReplica, "The files of the replica on this node are corrupt or cannot be read."},
	{503, Unavailable, "The node or the cluster cannot answer now. Try again later."},
}

// GeneralCode returns the code of an error of which only the status is known.
func GeneralCode(status int) Code {
	for _, row := range Codes {
		if row.Status == status {
			return row.Code
		}
	}
	return Internal
}

// Error is an answer with another status than 200.
type Error struct {
	Status     int
	Code       Code
	Text, Hint string
}

func (e *Error) Error() string { return e.Text }

// Advice returns the hint of the node.
func (e *Error) Advice() string { return e.Hint }

// ErrorOf returns the error in an answer with this body.
func ErrorOf(resp *http.Response, body []byte) *Error {
	e := &Error{Status: resp.StatusCode, Code: Code(resp.Header.Get(CodeHeader))}
	e.Text, e.Hint, _ = strings.Cut(strings.TrimSpace(string(body)), "\n"+HintPrefix)
	if e.Code == "" {
		e.Code = GeneralCode(resp.StatusCode)
	}
	return e
}

// CodeOf returns the code of a node's answer in the chain of err. It is "" if no node has answered with an error.
func CodeOf(err error) Code {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Code
	}
	return ""
}

// WithStatus puts the HTTP status before the text of a node's answer. Other errors and nil stay as they are.
func WithStatus(err error) error {
	if e, ok := errors.AsType[*Error](err); ok {
		return fmt.Errorf("%d %s: %w", e.Status, http.StatusText(e.Status), e)
	}
	return err
}
