// Package controller brings the cluster to the state that its metadata describes.
//
// Each node runs a Controller. It acts on the replicas of its own node and on the groups that its node leads,
// so no two controllers change the same thing:
//
//	replicas.go   which replicas exist on this node: it alone creates them, removes them, and
//	              replaces corrupt ones
//	changes.go    the groups that this node leads and whose members must change; members.go takes the steps of one
//	window.go     when a replacement may begin; pace.go leaves room for producers
//	updates.go    reports of membership and requests for replacements, which share entries of the metadata
//	repeats.go    pauses between the replacements of a group whose new replicas fail
//	progress.go   how far a node is with its replicas, and whether it is overloaded
//	mover.go      moves of replicas to other nodes, also those of a dead node: only the node that leads the metadata
//	              group begins them
//	moves.go      requests to move replicas, and moves of leaderships away from a replica that moves
//	racks.go      moves of replicas, and of votes in the metadata group, that restore the spread over the racks
//	loads.go      sizes and loads of the groups, for plans
//	relieve.go    moves of leaderships away from a node that has led too much load for minutes
//	reach.go      the nodes that this node reaches; moves of leaderships to a node that reaches more of a group
//	preferred.go  moves of leaderships to the preferred leader of each group, and away from a node that drains
//	maintenance.go  the same for a node that keeps its replicas: the request, and the leaderships that cannot move
//	elect.go      the same at once, on request
//	insync.go     the voters that are not in sync, in the groups that this node leads
//	submit.go     changes of the metadata itself: commands for the metadata leader
//
// Pure functions of a metadata.Image make the decisions: CreateLocal, Plan and PlanMetaSwap in package metadata, and
// package rebalance. This package gives them the state of the groups and carries out the result. A new kind of move
// is a function in package rebalance and a caller in mover.go or moves.go.
//
// The controller remembers no plan. Each pass compares the Image with the groups as they are. So a crash or a new
// leader in the middle of a change loses nothing: the next pass continues.
//
// # Cost
//
// A new Image or an event costs time only for the groups that it concerns (metadata.Feed). Passes over all replicas
// become rarer with their number. No group has a goroutine or a timer of its own.
//
// # Replacements
//
//		the Image names a new replica ─▶ its node creates it ─▶ window ─▶ learner ─▶ snapshot ─▶ joint change ─▶ report
//
//	  - A node creates replicas in portions, in the order of their ids. No portion follows one that is not durable
//	    (correctness rule 8). A leader asks the node how far it is, and adds no learner before.
//	  - Only the first step waits. Work that has begun is finished, also by the next leader.
//	  - The metadata group never waits. Coordinators and partitions with clients go before the others.
//	  - A group without progress leaves the window, but still counts for the node that gets the replica. So a slow, full
//	    or dead node holds up only its own replicas, and overload does not make the window larger.
package controller
