//go:build race

package archive

// The race detector makes each run ten times slower.
func init() { *modelSeeds = 4 }
