// Package apache runs clusters of Apache Kafka for tests, on the loopback address. It needs java (17 or later) and mvn,
// and skips the test without them.
//
// The first use of a version takes longer. Maven fetches its jars into the user's cache directory, and one node runs
// once, so that Java can store the classes that it loads. Later processes map that archive and start faster.
//
// Brokers have the ids 1 to Options.Nodes. ZooKeeper, or a separate controller, has the id Controller. The ports come
// from testkit.Addr, so they stay free while a node is down. All processes end with the test, or with its process.
//
// The methods of a Cluster fail the test, so only its own goroutine may call those that start and stop nodes.
package apache
