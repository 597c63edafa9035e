// Package defaults makes an operator's ordinary errors on clusters of real processes: a forgotten line, a missing
// volume, a copy that is started, and half of the security settings. After each, all acknowledged records are there,
// and a client or a node without credentials gets nothing.
//
// The nodes have no setting beyond their addresses and the subject of a test. No timeout is shortened, because a fault
// may hide behind a default. So the tests mostly wait, and run in parallel. They use only the command line.
package defaults
