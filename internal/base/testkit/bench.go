//go:build bench

package testkit

// JudgesTimes reports whether a test may fail because something is slow in real time. Other work on the machine makes
// times vary, so only benchmarks do that. They have the build tag bench.
const JudgesTimes = true
