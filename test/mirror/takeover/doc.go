// Package takeover tests mirrors with real processes: Chronik takes over Apache Kafka, or another Chronik, under load.
//
//	make mirror         all tests, with three releases of Kafka (java, mvn, python3)
//	make mirror-short   the commands of docs/migrating.md
//	make long           those with a Chronik source, which need only Go
//
// Writers note the fate of each record in a ledger, and teams note the records that their consumer groups have read.
// At the end, a test reads the topics and compares them with these notes. It also runs 'chronik mirror verify', but
// does not rely on it. The tests of the single rules are in the parent directory, and run in virtual time.
package takeover
