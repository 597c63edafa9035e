//go:build race

package cleaner_test

// The race detector makes each run ten times slower.
func init() { *modelSeeds = 4 }
