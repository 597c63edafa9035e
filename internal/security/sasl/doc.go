// Package sasl checks the logins of clients. It has no connections: an Exchange gets the client's tokens and returns
// the answers.
//
//	password ──NewVerifier──▶ Verifier (in the cluster's metadata)
//	                              │
//	token ──▶ Exchange.Next ◀── Users
//	               │
//	               └──▶ answer, and at the end the user's name
//
// # Secrets
//
// A Verifier checks a password and does not contain it (RFC 5802). But a weak password can be guessed from it. Errors
// never contain passwords, keys or tokens.
//
// # Unknown names
//
// A login with an unknown name gets the same answers as one with a wrong password. Its salt is computed from the name
// and the cluster's secret, so every node sends the same one.
//
// # Not here
//
// Frames of the Kafka protocol (wire), users (metadata), the permissions of a user (acl).
package sasl
