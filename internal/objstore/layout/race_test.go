//go:build race

package layout

// The race detector makes each run ten times slower.
func init() { *modelSeeds = 4 }
