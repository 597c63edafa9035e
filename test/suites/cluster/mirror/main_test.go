//go:build long

// Package mirror tests mirrors with real processes: Chronik takes over Apache Kafka, or another Chronik, under load.
//
//	make compat WHAT=mirror     all tests, with three releases of Kafka (java, mvn, python3)
//	make compat WHAT=migrating  the commands of docs/migrate/from-kafka.md
//	make verify                 those with a Chronik source, which need only Go
//
// Writers note the fate of each record in a ledger, and teams note the records that their consumer groups have read.
// At the end, a test reads the topics and compares them with these notes. It also runs 'chronik mirror verify', but
// does not rely on it. The tests of the single rules are in internal/mirror, and run in virtual time.
package mirror

import (
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	// sarama's metrics start one ticker per process and never stop it.
	goleak.VerifyTestMain(m, goleak.IgnoreTopFunction("github.com/rcrowley/go-metrics.(*meterArbiter).tick"))
}
