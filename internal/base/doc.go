// Package base has the small tools and the common types that all other areas use. None of them knows Raft, and only
// kafkaext knows Kafka's protocol.
//
//	api, ident          the JSON types of the admin API; the ids of nodes, topics and replicas
//	finding             the table of health findings
//	replicastate        the states of a replica and their reasons, as nodes report them
//	localsocket         the sockets in the data directory of a node
//	kafkaext            the requests that Chronik adds to Kafka's protocol
//	proxyproto          the first bytes of the PROXY protocol, which no listener supports
//	config              the settings of a node
//	param, rawjson      positions, times and settings as users write them; the JSON in their records
//	vfs, textfile       files, with a twin in memory that loses unsynced data; text files as editors save them
//	cgroup              the control groups that limit the process
//	codec, crc          the reader of binary formats; their checksum
//	hint, invariant     errors with advice; checks that always run, and the points at which tests cut the power
//	task, jobs          tools for goroutines, with backoff; the runner of background jobs
//	fairshare           the scheduler that divides a node between clients and background work
//	bytepool            reused buffers
//	ordered, recent     a sorted map with cheap copies; a map that forgets its oldest keys
//	metric, nodelog     metrics; the log of a node, and texts without secrets
//	printable           texts that cannot control a terminal
//	testkit             helpers for tests
package base
