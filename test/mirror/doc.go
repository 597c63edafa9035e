// Package mirror tests the rules of mirrors, and the move from another schema registry, with whole nodes and a model of
// Apache Kafka, in virtual time. Package rig has the tools for that, and package takeover the tests with
// real processes.
package mirror
