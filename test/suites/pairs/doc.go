// Package pairs tests the settings of topics and groups in pairs, at their extreme values.
//
// # Rows
//
// Each setting of topicconfig.Table is a factor twice: for the topic of the jobs, and for the dead-letter topic. So is
// each setting of groupconfig.Table, and each one of the nodes that a client can alter. A number has its default, its
// bounds, 0 and 1 as values. A new setting joins by itself, unless it is free text: then it needs a line in examples.
//
// The rows are a covering array: each pair of values is in at least one row. The broker must accept every row, and
// refuse every pair that is left out. The rows depend only on the tables. TestFirstRows runs the first few, and
// TestLongEachPair all of them.
//
// # Workload
//
// Each row gets a cluster of three nodes in virtual time, whose clocks differ a little. Plain, idempotent and
// transactional producers write jobs. A consumer group reads them, and a Streams group gets their tasks. A share group
// accepts, releases, rejects and renews them, or lets their locks expire. Then retention, compaction and tiering have
// time to work. All nodes lose power, one of them also its disk, and further jobs follow.
//
// Some values stop the workload, such as max.message.bytes=0 or a delay of a year, and would hide all other pairs of
// their row. The test checks that such a value has its effect. Then it changes the value, as an operator would.
//
// # Oracle
//
//   - No node ends, panics or logs an error, and each error code follows from the settings.
//   - An acknowledged record is in the log once, at its offset, unless the settings allow its removal.
//   - With read_committed, no record of an aborted or open transaction is delivered.
//   - A job is not early, out of order or lost, and is not delivered again once it is finished.
//   - Each failed job has one dead-letter record, or the cluster reports why it has none yet.
//
// A failure prints the settings of its row, and the command that repeats it. After a crash, the last such command in
// the output belongs to the row that has crashed.
package pairs
