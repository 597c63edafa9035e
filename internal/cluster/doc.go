// Package cluster knows which nodes, topics and replicas exist, and makes each node match that.
//
//	metadata                   the state machine of the cluster's metadata
//	topicconfig, groupconfig   the settings of topics; those of consumer groups and share groups
//	clustersettings            stores the settings that are equal on all nodes, when their files agree
//	controller                 starts, moves and removes the replicas of a node, and balances the leaders
//	rebalance                  plans on which nodes the replicas shall be
//	availability               which Raft groups can commit, and which the loss of nodes or of a zone would stop
//	identity                   finds out whether a data directory is the node's own, an older copy or empty
//	membership                 how a node joins, rejoins after it was wiped or restored, and leaves
//	confirm                    keeps a cluster that may be moved, copied or put back from deleting and writing outside
//	losses                     the notes of acknowledged writes that may be lost
//	feature, upgrade           the features of each cluster version; raises and holds that version
//	leaders, gossip            the leader of each Raft group; how the nodes tell each other
//	demotion                   finds degraded nodes, and decides which nodes should lead
//	peers                      asks one node, a leader or all nodes
//	clock                      the date on which a majority of the nodes agrees
package cluster
