// Package certs issues certificates, reads them from PEM files, and reads them again while the node runs.
//
//	Reloader      reads the files every 10 s: the operator replaces them, and the node needs no signal
//	Identity      the certificate and key of the last good files; each TLS handshake asks for it
//	CAs           the certificates that sign others, in the same way
//	Trust         compares both, as other nodes do: a pair that they would refuse is not used
//	Name          the name in a certificate, written as Java does
//	Mapping       makes a user name of that name, by Kafka's rules
//	Authority     a CA that issues certificates
//	Explain       the cause of a failed handshake, for the log
//
// # Ownership
//
// Only the Reloader's goroutine replaces the content of an Identity or of CAs. Any goroutine may read it. A certificate
// that was returned never changes.
//
// # Non-goals
//
// Listeners and dialers: packages wire and transport have them. Revocation: the serial numbers are in the cluster's
// metadata.
package certs
