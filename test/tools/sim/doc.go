// Command sim runs whole clusters on a deterministic machine: three unmodified brokers,
// their network, disks, clocks, clients and faults in one process
// (test/tools/sim/guest) whose time and randomness come from a seed (test/tools/sim/machine).
//
//	go run ./test/tools/sim -n 1000                       # seeds 1 to 1000
//	go run ./test/tools/sim -from 5001 -n 5000 -for 30m   # other seeds, for at most half an hour
//	go run ./test/tools/sim -seed 17 -steps 340 -skip 0,2,5 -v
//
// Arguments after -- go to the guest unchanged. The first violation ends a sweep (unless
// -keep-going is set). The command then reduces the run (fewer steps, faults and nodes, each tried by running
// it) and prints one command that repeats it. Exit code 1 means that there was
// a violation, 2 that the simulation itself failed.
//
// Every -check'th seed is run twice: a run that differs from its repetition is a
// violation of the check "determinism".
package main
