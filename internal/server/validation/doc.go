// Package validation checks the keys and values of produced records against the schema registry.
//
// The leader of a partition checks a batch before it proposes it. Apply never does, because replicas could get
// different answers. Nothing is stored.
//
// A Batch sees the records in the pass that Produce makes anyway, and judges them with the node's cache. If the cache
// lacks an answer, the request waits for the registry, and the pass is repeated. It waits on the goroutine that reads
// its connection, so later batches cannot overtake it.
//
// # Rules
//
//  1. A record is refused for its id only on a lookup that began after its request had arrived. The registry answers
//     after a read index. So a schema passes as soon as its registration is acknowledged, on any node.
//  2. A node has one lookup in flight, with all open questions, and pauses between two. So unknown ids cannot flood
//     the registry.
//  3. A registered schema stays valid until the registry says otherwise. A node asks again only while records use it.
//  4. Without an answer, a batch gets ErrUnavailable. A request waits for at most patience, and not at all while the
//     registry is known to be away.
//  5. A topic that only counts never refuses a batch, and rarely waits.
//  6. Unknown ids never push registered schemas out of the cache.
//  7. The work for the content is bounded for the whole batch.
//  8. Only the producer sees bytes of its records in a cause. Even an unknown id may be such bytes.
//
// # Where to look
//
//	batch, id         the check of one batch; the place of the id in a record
//	validator, cache  the questions and answers of the node
//	lookup            the job that asks the registry
//	report            metrics, the log, and the clients in 'chronik health'; also for invalid delivery times
//	senders           all clients with invalid records in a topic
package validation
