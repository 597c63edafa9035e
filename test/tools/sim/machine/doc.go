// Package machine runs a Go program deterministically: with Go's own runtime, of which Build changes a few lines, with
// one thread, and with a clock and a source of randomness that depend only on the program's steps and a seed.
//
// Equal runs are equal to the byte. Nothing preempts a goroutine, so which one runs next depends only on the steps
// before. Everything that differs between runs elsewhere (map order, select, the scheduler's and math/rand's choices,
// crypto/rand, hash seeds, addresses) comes from a stream that is computed from the seed. The garbage collector's times
// follow from the rest. Reading the clock moves it by 50 ns. When no goroutine can run, the clock moves to the next
// timer, as on the Go playground: this is the build tag faketime. Nothing else moves it, so computations take no time.
// A program must do without network, files and signals.
//
// The virtual time, the processor time and the memory of a run are limited. At a limit the program prints the stacks
// of its goroutines.
//
// The guest's side: arguments -seed N -steps S [-skip 1,5,9], then flags of its own. It may print "PLAN " and a JSON
// list of the names of its planned faults early. Its last line is "RESULT " and a Result in JSON; its exit code 0, or 1
// with a violation. The function jumpClock(ns int64) of its package main moves its wall clock. Everything else it
// prints is a log.
//
// Some bugs need three crashes and a lost message in one order. To find and repeat them, a seed must decide everything.
// Other ways to a deterministic cluster were worse. Nodes as state machines of one executor are another program than
// the one that ships. With testing/synctest alone, the order of goroutines, select and maps stays random. WebAssembly
// is deterministic without a changed runtime, but takes about eight times as long. A new Go release may need other
// changes:
// Build then names the line that it does not find.
//
// A seed belongs to one version of the sources and of Go, and to one kind of processor. So a bug that a seed found is
// kept as a test of its package.
//
// Not covered: data races and the memory model (one thread), real disks and sockets, clocks that run at different
// speeds, and the real duration of computations. It needs Linux.
package machine
