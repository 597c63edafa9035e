// Package tiering tests how segments become remote in a whole cluster, in virtual time: their files, full disks, nodes
// with another store, and the reports for operators.
package tiering
