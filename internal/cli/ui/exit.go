package ui

import "fmt"

// ExitError ends a command with an exit code of its own.
type ExitError struct {
	Code int
	// Err is printed, unless it is nil.
	Err error
}

func (e *ExitError) Error() string {
	if e.Err == nil {
		return fmt.Sprintf("exit code %d", e.Code)
	}
	return e.Err.Error()
}

func (e *ExitError) Unwrap() error { return e.Err }
