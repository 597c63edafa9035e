// Package health decides whether a cluster is healthy, and has advice if it is not. Its functions are pure: they take
// the metadata and the answers of the nodes. 'chronik status', 'chronik health' and GET /v1/health use them.
//
// docs/reference/health.md says what the verdict promises, and base/finding has the table of all kinds of findings.
// Most come from a detector on the node that has the facts. Its rules and thresholds stand beside its code:
//
//	finding                       detector
//	a replica is no copy          base/replicastate; cluster/controller says which followers are in sync
//	a node does not gain          gain.go, with the samples of server/observe
//	saturation, and its resource  server/observe (saturation.go and resources.go)
//	degraded and flapping nodes   cluster/demotion
//	clients cannot reach a node   server/complaints
//	lost writes                   cluster/losses
//	floods of clients             server/usage and server/producerids
//	lag and stuck consumers       coordinator/group/consumerlag
//
// triage.go sorts the findings under their causes. Nodes with the same fault are one cause, and an effect of several
// causes appears below only one.
//
// With more than 200 partitions, 'chronik health' and 'chronik status' do not fetch every replica. One node then
// queries the others, and judges.
//
// The verdict uses facts that are newer than the request, while Kafka's ISR follows the lists that leaders gossip. A
// former leader repeats its list for 3 s. So the ISR can still lack a returned replica when the verdict is healthy.
package health
