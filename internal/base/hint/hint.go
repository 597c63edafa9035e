// Package hint has the error that carries advice for the operator. The command line
// prints the advice on a line of its own.
package hint

import "errors"

// Error is an error with advice.
type Error struct {
	// Msg describes the error. It may be empty if Err is not.
	Msg string
	// Hint is the advice. It may be empty.
	Hint string
	// Err is the cause. It may be nil.
	Err error
}

// Error implements error.
func (e *Error) Error() string {
	switch {
	case e.Err == nil:
		return e.Msg
	case e.Msg == "":
		return e.Err.Error()
	default:
		return e.Msg + ": " + e.Err.Error()
	}
}

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

// Advice returns the hint.
func (e *Error) Advice() string { return e.Hint }

// With returns err with advice added. Its text stays as it is.
func With(err error, advice string) error { return &Error{Hint: advice, Err: err} }

// Of returns the advice of the outermost error in err's chain that has any, "" if there is none.
// Besides Error it accepts other types with an Advice method.
func Of(err error) string {
	var e interface {
		error
		Advice() string
	}
	for errors.As(err, &e) {
		if advice := e.Advice(); advice != "" {
			return advice
		}
		err = errors.Unwrap(e)
	}
	return ""
}
