// Package cli is the command line. It has the root command, the examples, the completion and the reference. Each noun
// has a package below it, and most commands have a file there: 'chronik group reset' is in group/reset.go.
//
// Three files have tables for the whole tree: names.go has aliases and hidden commands, help.go the groups of the help,
// and habits.go the hints for the flags and commands of other tools.
//
//	topic, group, txn, schema, mirror              the commands with these names
//	backup, snapshot, clients, profile             the commands with these names
//	user, acl, quota, cert, security, bench        the commands with these names
//	records                                        produce and consume
//	apply                                          apply and export
//	cluster                                        cluster, status, health, probe, verify and restore
//	node, dev                                      start, config and debug; dev and demo
//	ui, connect, devcluster                        shared: flags, output and questions; requests; a local cluster
//	bundle                                         collects a debug bundle; its command and log-level are in cluster
//	devnode                                        the part of a local cluster's node that takes faults
package cli
