// Package liveness answers who is there, so that groups need not ask.
//
// Nodes watch each other with one heartbeat for all their groups. A group without work then becomes idle: its replicas
// are not ticked and send nothing. And a busy group does not take a late message for a dead leader.
//
//	Monitor    one for a node, for any goroutine: contact with each peer, and its Fitness
//	Roster     one for a replica: on which nodes its members live, and which of them are there
//	Followers  one for a replica: what it has heard from each follower while it leads
//	Activity   one for a replica: whether it is idle, what wakes it, and which ticks raft gets
//
// The last three belong to the replica's raft worker. They only decide: they send nothing, start no timer, and do not
// step raft. Activity describes when a group is idle, and contacts how nodes watch each other.
//
// Raft's safety does not depend on anything here. A wrong answer costs an election, or delays one.
package liveness
