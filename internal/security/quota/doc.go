// Package quota limits clients by user and client id.
//
//	quotas of the cluster ──New──▶ Table ──Find(user, client id, limit)──▶ rate and owner ──▶ Buckets.Take ──▶ pause
//
// The quotas are Kafka's (KIP-13, KIP-546), with its order of precedence. Each node applies them to its own clients.
//
// A bucket holds burst seconds of the allowed rate. It may become negative: a request that has begun is carried out in
// full, and the client pauses afterwards until the bucket is level again. So the average rate is kept, however large
// requests are.
//
// # Not here
//
// The units that a request costs and the errors of throttled requests (kafka), the pause of a connection (wire), the
// storage of quotas (metadata).
package quota
