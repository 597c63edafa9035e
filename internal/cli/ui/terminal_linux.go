package ui

import "golang.org/x/sys/unix"

// The requests that read and change the settings of a terminal.
const (
	termiosGet = unix.TCGETS
	termiosSet = unix.TCSETS
)
