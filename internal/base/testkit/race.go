//go:build race

package testkit

// Racing is true if the race detector is on. It makes everything slow, and sync.Pool drops some objects, so the number
// of allocated bytes means nothing.
const Racing = true
