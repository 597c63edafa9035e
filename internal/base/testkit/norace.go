//go:build !race

package testkit

// Racing is true if the race detector is on.
const Racing = false
