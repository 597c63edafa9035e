//go:build integration && faketime

package main

import _ "unsafe" // for go:linkname

// jumpClock moves the wall clock by ns. The runtime of package machine contains it.
//
//go:linkname jumpClock
func jumpClock(ns int64)
