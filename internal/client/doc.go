// Package client uses a cluster over the Kafka protocol and the admin API, as any other client does. The commands and
// the web console share it, so they behave in the same way. It imports no part of a node, which test/suites/repo checks.
//
//	adminapi   the operations of the admin API, their answers, and their client
//	operate    the actions of an operator on topics, groups, transactions, users, ACLs and quotas
//	records    reads, prints and sends the records of a topic
//	csvinput   turns the rows of a CSV file into keys and values
//	search     conditions for the content of a record, and columns from it
//	probe      writes and reads through each node, and complains about those that it does not reach
//	kafkaerr   Kafka's errors in words for users
package client
