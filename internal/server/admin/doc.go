// Package admin is a node's HTTP side: health, readiness, metrics, the state of the cluster as JSON, and the web
// console with its requests. Only POST requests change anything.
//
//	GET /            the web console
//	GET /healthz     the process is up
//	GET /readyz      the node serves: 200, with warnings if there are any; else 503 with the reason;
//	                 with ?replicas=caught-up it also waits until the node's replicas have caught up
//	GET /metrics     Prometheus
//	GET /v1/cluster  the metadata and the current leaders
//	GET /v1/replicas this node's replicas
//	GET /v1/transfers snapshot transfers under way
//	GET /v1/denied    the last requests of clients that the ACLs refuse
//	GET /v1/security  how the node is protected, and the clients without TLS or a user
//	GET /v1/state[?node=N]  replicas and transfers of this or another node
//	GET /v1/health   whether the cluster is healthy, and the problems with advice
//	GET /v1/overview  the same in a small answer, with nodes, returning replicas, lag of consumer groups and the backup
//	GET /v1/history[?since=UNIX]  throughput, latency and disk use of each node in the last hour
//	GET /v1/topics    the topics with their sizes
//	POST /v1/topics?topic=T[&partitions=N][&replication_factor=N][&config=NAME=VALUE][&dry_run=true]  create a topic
//	POST /v1/topics/T/partitions?partitions=N[&dry_run=true]  increase the number of partitions to N
//	POST /v1/topics/T/delete[?dry_run=true]  delete a topic and its records; "warning" names a gap in its backup
//	POST /v1/topics/T/clone?as=NEW[&wait=true][&dry_run=true]  a copy with the same offsets, and those of its groups
//	POST /v1/topics/T/restore?at=TIME|last[&as=NEW][&cluster=ID][&wait=true][&dry_run=true]  the same from the past
//	GET /v1/topics/T  the partitions and settings of a topic
//	GET /v1/topics/T/storage  its bytes on disks and in the object store, the requests there, and their prices
//	GET /v1/topics/T/records[?partition=P][&from=POSITION][&key=K][&limit=N][&max_bytes=N][&next=N]  records of all leaders;
//	    contains=TEXT, regex=R, field=PATH=VALUE and header=NAME=VALUE select by content, decode=true adds the JSON of
//	    keys and values with a schema, and live=true returns only records that are new since next
//	POST /v1/topics/T/records[?partition=P][&dry_run=true]  send the body, an object of 'chronik consume --json'
//	POST /v1/topics/T/records/again?partition=P&offset=N[&dry_run=true]  send a copy of a record to its partition.
//	    Both need uncommitted=true for a record of an aborted or open transaction
//	GET /v1/registry/PATH  a GET request of the schema registry with the user's rights, also without registry.listen
//	POST /v1/topics/T/settings?config=NAME=VALUE&delete_config=NAME[&dry_run=true]  change settings, or return them to the default
//	GET /v1/groups[?lag=true]  the consumer groups and share groups, and the lag of each
//	GET /v1/groups/describe?group=G  the members and the lag of a group
//	POST /v1/groups/reset?group=G&topic=T&to=POSITION[&partitions=0,3][&dry_run=true]  set the committed offsets, or
//	    the start offsets of a share group
//	POST /v1/groups/reset-all?group=G&to=POSITION[&dry_run=true]  the same on all topics on which the group has offsets
//	GET /v1/groups/history[?group=G]  the lag of a group in the last hour, or that of all groups in the last five minutes
//	GET /v1/groups/settings?group=G  the settings of a group
//	POST /v1/groups/settings?group=G&config=NAME=VALUE&delete_config=NAME[&dry_run=true]  change them
//	GET /v1/transactions[?all=true], /v1/users, /v1/acls, /v1/quotas  the same as the list commands
//	POST /v1/users?user=U[&superuser=true][&dry_run=true]  create a user; the answer has its generated password
//	POST /v1/acls?user=U&right=Read:Topic:orders[&prefix=true][&deny=true][&host=IP][&dry_run=true]  an ACL for each right
//	POST /v1/acls/remove  with the same parameters, remove ACLs as 'chronik acl remove' does
//	GET /v1/login  the user of the request
//	POST /v1/login, /v1/logout  exchange a password or token for the cookie of a session at this node; end the session
//	POST /v1/transactions/abort?transactional_id=ID[&since=TIME]  abort the open transaction, or only the one that began at that time
//	GET /v1/pending-groups?producer_id=N  the consumer groups with offsets in the producer's open transaction
//	GET /v1/digest?topic=T&partition=P[&from=&to=]  hash of this node's stored batches
//	GET /v1/snapshots[?archived=false]  this node's checkpoints, and the snapshots in the object store
//	POST /v1/snapshots[?topic=T&partition=P&upload=true]  take checkpoints on this node and wait for them; upload those of groups that it leads
//	POST /v1/snapshots?nodes=all[&topic=T&partition=P&upload=true]  the same on all nodes
//	GET /v1/snapshots/moments  the restore points that can be restored from the object store
//	POST /v1/snapshots/forget?topic=T[&dry_run=true]  remove the past of a topic, by name or id, from the object store
//	GET /v1/cluster/moves  the changes of replicas that have not ended, with the event that each waits for, and draining nodes
//	POST /v1/cluster/rebalance[?dry_run=true]  spread replicas and leaderships evenly; list the current and the planned moves
//	POST /v1/cluster/release?topic=T&topic=U or ?all=true[&dry_run=true]  let retention go on after a restore or recovery
//	POST /v1/cluster/nodes/N/drain[?cancel=true][&dry_run=true]  give the node's replicas to other nodes, or let it keep them
//	POST /v1/cluster/nodes/N/remove  remove a node without replicas from the cluster
//	POST /v1/users/U/disconnect  close the user's connections on all nodes
//	POST /v1/topics/T/replication?factor=N[&dry_run=true]  change the number of replicas of each partition
//	GET /v1/mirrors  the mirrors with their topics and consumer groups
//	GET /v1/mirrors/M[?topic=T][&details=true]  one mirror; details adds the partitions
//	POST /v1/mirrors/M?from=ADDR[&open=true][&replace=true][&dry_run=true]  create a mirror; its further settings are
//	    topics=P, exclude=P, groups=P, resolve=NAME=HOST, max_rate=N and group_wait_seconds=N
//	POST /v1/mirrors/M/alter  change the same settings, or forward=true|false
//	POST /v1/mirrors/M/delete  delete the mirror; its topics stay
//	POST /v1/mirrors/M/pause, /resume, /failover, /recopy, each ?topic=T&topic=U or ?all=true  change topics
//	POST /v1/mirrors/M/promote?topic=T[&timeout_seconds=N][&abort_open=true][&close_source=true]  begin the switch
//	POST /v1/mirrors/M/promote/dry-run, /failover/dry-run, /recopy/dry-run, /delete/dry-run  only verdict and warnings
//	POST /v1/mirrors/M/verify?topic=T  compare the partitions that this node leads with the source
//
// With admin.security = "users", each route needs a right: routes in server.go has the table. TLS and HTTP share the
// port.
//
// The routes about topics, consumer groups, transactions and users have the rights that the user has as a Kafka client.
// Package operate answers them. Without logins at the admin address, they serve only if Kafka clients need none either.
//
// A request that the cluster cannot carry out in its present state is answered with 409, the reason and the remedy.
//
// Every answer has the node's id in the header Chronik-Node, and that of its cluster in Chronik-Cluster. A request with
// one of these headers is refused by other nodes, or by those of other clusters.
package admin
