// Package acl decides whether a client has access. Kafka requests, the admin port and 'chronik acl explain' all call
// Rules.Decide. The package also has the limits of a user's verifier, which nodes and commands check (CheckVerifier).
//
//	ACLs of the cluster ──New──▶ Rules ──Decide(Question)──▶ Decision
//
// # Rules of a decision
//
//  1. A superuser may do everything.
//  2. Only ACLs count that match the resource, the principal and the host. A Principal is a user with its groups,
//     and the ACLs of all of them count. With UnknownGroups, each ACL that denies a group counts.
//  3. If one of them denies the operation, it is refused.
//  4. If one of them allows it, it is allowed.
//  5. Otherwise it is refused.
//
// An ACL for All covers every operation. An ACL that allows Read, Write, Delete or Alter also allows Describe, and one
// that allows AlterConfigs also allows DescribeConfigs. An ACL that denies covers only the operation that it names.
//
// A star is a wildcard only as a whole name: then the ACL matches every resource. Inside a name it is an ordinary
// character.
//
// # Ownership
//
// Rules never change. The cluster's metadata has one value of them, and a change makes a new one. So a caller may
// remember decisions for as long as it sees the same pointer.
//
// # Not here
//
// The identity of the client (sasl, certs, wire), the operations that a request needs (kafka), the ACL mode (metadata).
//
// # Rules of access
//
// Code and tests of all packages name these rules "rule A3".
//
//   - A1: Before the login, a node reads only the API keys 17, 18 and 36, in frames of at most 64 KiB, for at most 10
//     s. Connections without a login use at most a quarter of kafka.max_connections.
//   - A2: A request keeps the principal that its connection had when it arrived. A second login must have the same
//     user, and replaces the groups.
//   - A3: A login whose remaining time is below zero has ended.
//   - A4: The deletion of a user closes its connections on all nodes, or names those that did not answer.
//   - A5: An unknown user gets a salt, too, and fails at the same step as a wrong password.
//   - A6: A failed login delays only its own connection.
//   - A7: A node checks one PLAIN password at a time, and remembers a success under a keyed hash.
//   - A8: Salted passwords arrive only over TLS or from a local client. The metadata has only verifiers.
//   - A9: Only superusers change superusers, and the last one stays. Until the ACL mode is on, only they and local
//     clients change users and ACLs.
//   - A10: The name in a certificate becomes a user name as in Java.
//   - A11: An API key without a stated requirement is not served.
//   - A12: Mode, superusers and ACLs are in the metadata. Apply decides again about the commands of clients.
//   - A13: Fetch decides at each request, and again when a waiting request wakes. A fetch session belongs to its
//     connection.
//   - A14: Metadata creates a topic only if the client may create it.
//   - A15: Forbidden and missing resources get the same answer. No error names another resource.
//   - A16: An ACL on * covers every name. Elsewhere, * is an ordinary character.
//   - A17: Addresses are compared, not their text. IPv4 inside IPv6 is IPv4.
//   - A18: Every way to data calls the same decision function, the admin address too.
//   - A19: The admin address refuses a POST from another web origin, and each browser's request for another host name.
//   - A20: A client's certificate is never a node's.
//   - A21: Where certificates identify the peer, no TLS session is resumed, and each handshake checks revocation.
//   - A22: No setting contains a secret. No log, error, metric or dump shows one.
//   - A23: Certificate files are read every 10 s. An unusable pair does not replace the one in use.
//   - A24: recover and restore print the date of the users and ACLs. auth.first_user has no effect if there is a
//     superuser.
//   - A26: On a TLS connection, no write deadline expires.
//   - A27: One function returns the address of a node for a client, by the client's listener.
//   - A28: The log has the cause of a failed TLS handshake, with listener, address and names.
//   - A29: A change is authorized only after a linearizable read of the metadata, which began after its arrival.
//   - A30: In a cluster with users or ACLs, a node serves records and groups only while it holds a lease on them.
//   - A31: Each authorized change has an audit line with its outcome, which may be unknown. No log level hides it.
//   - A32 to A41 are about groups and single sign-on. Decision 59 has them.
//   - A42: The two verifiers that Chronik makes of one password end together.
//   - A43: The deletion of a user removes the ACLs that allow it something. Those that deny stay.
//   - A44: A connection is served only while a trusted CA has signed its certificate.
//   - A45: The ACL mode goes on when the last node stops admitting anonymous clients, unless an operator has set it. A
//     cluster that has admitted them also needs a superuser for that.
package acl
