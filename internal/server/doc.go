// Package server has the ports of a node, and puts the node together from all areas below.
//
//	wire, kafka        the connections of Kafka clients; Kafka's API, with one file for each request
//	auth, traffic      which clients and nodes may connect; how much they send and receive
//	usage              counts what each client creates, and names the one that creates too much
//	producerids        bounds the producer ids that the replicas of a node remember
//	validation         checks produced records against the schema registry
//	redrive            sends dead-letter records to their queues again, on the node of their coordinator
//	admin, console     the admin API over HTTP; the files of the web console
//	observe, health    the state and the metrics of a node; the verdict on the cluster
//	complaints         weighs the reports of probes that clients cannot reach this node
//	stopguard          answers the hook that runs before a platform stops this node
//	addresscheck       stops a rolling restart at a node whose advertised address is wrong
//	rehearsal          tries the next start of this node while it runs
//	diagnostics        a node's files for a debug bundle, and the level of its log
//	drill              restores a backup into a node of its own, and compares that with the running cluster
//	broker, lifecycle  the list of the components of a node; starts them in order, and stops them in reverse
//
// The folder integration has tests with whole clusters.
package server
