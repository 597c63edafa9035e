package kafkaext

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
)

// Failure explains the error code of a response, so that the client has the same error as the node.
type Failure struct {
	// Kind is the position of the error's kind in kinds, from 1 on; 0 if it has none.
	Kind int8
	// Message is the whole text, and Hint the advice for the command line.
	Message, Hint string
}

// kinds decide about the exit code of a command and the status of the admin API. Their order never changes.
var kinds = []error{api.ErrInput, api.ErrNotFound, api.ErrConflict, api.ErrForbidden, api.ErrUnavailable}

func (f *Failure) fields(c *coder) {
	c.i8(&f.Kind)
	c.text(&f.Message)
	c.text(&f.Hint)
}

// FailureOf returns the error code and the Failure for an error, which may be nil. An error without a cause in Kafka's
// protocol has the code UNKNOWN_SERVER_ERROR.
func FailureOf(err error) (code int16, f Failure) {
	if err == nil {
		return 0, f
	}

	f = Failure{Message: err.Error(), Hint: hint.Of(err)}
	for i, kind := range kinds {
		if f.Kind == 0 && errors.Is(err, kind) {
			f.Kind = int8(i + 1)
		}
	}

	if cause, ok := errors.AsType[*kerr.Error](err); ok {
		return cause.Code, f
	}
	return kerr.UnknownServerError.Code, f
}

// Err is the reverse of FailureOf.
func (f Failure) Err(code int16) error {
	if code == 0 {
		return nil
	}

	err := errors.New(f.Message)
	if code != kerr.UnknownServerError.Code {
		err = api.Mark(err, kerr.ErrorForCode(code))
	}
	if f.Kind > 0 && int(f.Kind) <= len(kinds) {
		err = api.Mark(err, kinds[f.Kind-1])
	}
	return hint.With(err, f.Hint)
}
