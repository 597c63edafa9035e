package ui

import (
	"context"
	"os"

	"golang.org/x/sys/windows"
)

// consoleMode returns the settings of a console. It fails for all other files.
func consoleMode(f *os.File) (mode uint32, err error) {
	err = windows.GetConsoleMode(windows.Handle(f.Fd()), &mode)
	return mode, err
}

func takesControls(f *os.File) bool {
	mode, err := consoleMode(f)
	return err == nil && mode&windows.ENABLE_VIRTUAL_TERMINAL_PROCESSING != 0
}

// HideInput keeps a terminal from showing what is typed, until restore is called.
func HideInput(in *os.File) (restore func(), err error) {
	before, err := consoleMode(in)
	if err != nil {
		return nil, err
	}
	set := func(mode uint32) error { return windows.SetConsoleMode(windows.Handle(in.Fd()), mode) }
	return func() { _ = set(before) }, set(before &^ windows.ENABLE_ECHO_INPUT)
}

// Watch does nothing. On Windows, only a write shows that the reader of a pipe has closed it.
func (*Output) Watch(context.Context, func()) {}
