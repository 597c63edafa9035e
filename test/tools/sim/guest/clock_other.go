//go:build integration && !faketime

package main

// jumpClock does nothing: only a program that package machine built has a clock that can be moved.
func jumpClock(int64) {}
