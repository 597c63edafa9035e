// Package coordinator has the coordinators of consumer groups, share groups and transactions. Their state is divided
// into shards, and each shard is a Raft group.
//
//	shard   the part that all coordinators have in common: they serve while their replica leads
//	group   the members and committed offsets of consumer, share and Streams groups. Below it are the protocol of
//	        KIP-848 (nextgen), the assignors (assign), the tasks of Streams (topology), the lag (consumerlag),
//	        where consumers fetch (fetchers), the reasons of rebalances (events)
//	        and the state of redrives (redrivenotes)
//	share   hands out records to share groups. Below it are the locks and acknowledgements of the records
//	        (sharestate), their way to the coordinator (sharerpc), the dead-letter records (deadletter), and what
//	        operators see of a queue (shareview)
//	txn     the coordinator of transactions. Below it are its messages between nodes (txnrpc)
package coordinator
