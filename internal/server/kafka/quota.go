package kafka

import (
	"math"
	"math/rand/v2"
	"net/netip"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
	"chronik/internal/security/quota"
	"chronik/internal/server/wire"
)

// A client above a quota gets its response at once, with the time for which it should pause (KIP-219). The node reads
// nothing from the connection for that time either, because some clients do not pause. quota_fetch.go limits the size
// of fetches. In a cluster without quotas, a request costs only a few comparisons.

// quotas applies the cluster's quotas to the clients of this node.
type quotas struct {
	cluster Metadata
	metrics *Metrics
	limiter quota.Limiter

	mu     sync.Mutex
	loaded []metadata.Quota // what limiter has
}

// newQuotas follows the cluster's quotas for the life of the node. It does not wait for a request to notice a change,
// because the clients that the change is for may all be paused.
func newQuotas(cluster Metadata, metrics *Metrics) *quotas {
	q := &quotas{cluster: cluster, metrics: metrics}
	cluster.Watch(func(_, _ *metadata.Image) { q.load() })
	q.load()
	return q
}

// load gives the limiter the newest quotas, if they have changed.
func (q *quotas) load() {
	q.mu.Lock()
	defer q.mu.Unlock()

	// An Image never changes, so each change of the quotas makes a new slice.
	stored := q.cluster.Image().Security().Quotas
	if len(stored) == len(q.loaded) && (len(stored) == 0 || &stored[0] == &q.loaded[0]) {
		return
	}
	q.loaded = stored
	q.limiter.Update(QuotaTable(stored))
}

// QuotaTable returns the table by which a node applies the quotas of the metadata.
func QuotaTable(stored []metadata.Quota) *quota.Table {
	all := make([]quota.Quota, 0, len(stored))
	for _, one := range stored {
		if !metadata.IsUpgradeHold(one.Entity) {
			all = append(all, quota.Quota(one))
		}
	}
	return quota.New(all)
}

// clientOf returns the name by which quotas know a client. It returns false if none can apply.
func (q *quotas) clientOf(c *acl.Client, clientID string) (quota.Client, bool) {
	if c.Local || !q.cluster.Image().Security().LimitsClients() {
		return quota.Client{}, false
	}
	return quota.Client{User: acl.UserName(c.Principal().Name), ID: clientID}, true
}

// charge charges a client for units of a limit, and returns its debt. Units of 0 only ask.
func (q *quotas) charge(c *acl.Client, clientID, limit string, units float64) quota.Debt {
	client, limited := q.clientOf(c, clientID)
	if !limited {
		return quota.Debt{}
	}
	return q.limiter.Charge(client, limit, units)
}

// fetchAllowance returns the bytes of records that a request may read now.
func (q *quotas) fetchAllowance(r *wire.Request) int {
	client, limited := q.clientOf(r.Client(), r.ClientID)
	if !limited {
		return math.MaxInt32
	}
	return q.limiter.FetchAllowance(client)
}

// maxMutationPause bounds the time for which a paused connection stays open after its client has given up.
const maxMutationPause = 5 * time.Minute

// pauseFor returns how long a connection pauses for a debt. A client that pauses by itself does not notice a higher
// quota meanwhile, so pauses are short where the node has another way to keep the rate.
func pauseFor(r *wire.Request, limit string, debt time.Duration) time.Duration {
	switch {
	case debt <= wire.MaxPause:
		return debt
	case limit == quota.ProducerBytes:
		// Only the pause holds records back. The client must learn all of it, or its next request would time out.
		return debt
	case limit == quota.Mutations && !knowsQuotaError(r):
		// The request cannot be refused, so only the pause keeps the rate.
		return min(debt, maxMutationPause)
	case limit == quota.ConsumerBytes:
		// Fetches are empty until the debt is low. Without jitter, the same consumer could be the first each time.
		return wire.MaxPause - rand.N(wire.MaxPause/2)
	}
	return wire.MaxPause
}

// meter charges the client of a request.
type meter struct {
	q    *quotas
	r    *wire.Request
	work working
	once sync.Once
	// pause is the time for which the client has to pause, and cause the limit that asks for it.
	pause time.Duration
	cause string
}

// meter begins to measure a request. A producer pays at once, before more records arrive.
func (q *quotas) meter(conn *connState, r *wire.Request) *meter {
	m := &meter{q: q, r: r}
	m.work.began = time.Now()

	if kmsg.Key(r.Key) != kmsg.Produce {
		return m
	}
	if client, limited := q.clientOf(r.Client(), r.ClientID); limited {
		charge := q.limiter.ChargeFirst
		if conn.hasProduced {
			charge = q.limiter.Charge
		}
		conn.hasProduced = true
		m.throttle(quota.ProducerBytes, charge(client, quota.ProducerBytes, float64(r.Size)))
	}
	return m
}

// take charges the client for units of a limit, and pauses its connection.
func (m *meter) take(limit string, units float64) {
	m.throttle(limit, m.q.charge(m.r.Client(), m.r.ClientID, limit, units))
}

// throttle pauses the connection for a debt.
func (m *meter) throttle(limit string, debt quota.Debt) {
	if debt.Duration == 0 {
		return
	}

	debt.Duration = pauseFor(m.r, limit, debt.Duration)
	if debt.Duration > m.pause {
		m.pause = debt.Duration
		m.cause = limit
	}
	m.r.PauseUntil(debt.Wait)
}

// served charges the client for the working time, once: when the response is there, or when the handler has begun to
// wait for it.
func (m *meter) served() {
	m.once.Do(func() { m.take(quota.Requests, 100*max(m.work.time()-m.r.Delayed, 0).Seconds()) })
}

// limited returns a reply that pauses a client with a debt, and names the time to pause.
func (m *meter) limited(reply replyFunc) func(kmsg.Response) {
	return func(resp kmsg.Response) {
		m.served()

		// The handlers of these requests have charged the client already.
		switch resp.(type) {
		case *kmsg.FetchResponse, *kmsg.ShareFetchResponse:
			m.take(quota.ConsumerBytes, 0)
		case *kmsg.CreateTopicsResponse, *kmsg.CreatePartitionsResponse, *kmsg.DeleteTopicsResponse:
			m.take(quota.Mutations, 0)
		}

		if m.pause > 0 {
			m.q.metrics.throttled.WithLabelValues(m.cause).Inc()
		}
		millis := int32((m.pause + time.Millisecond - 1) / time.Millisecond)
		if t, ok := resp.(kmsg.SetThrottleResponse); ok && millis > 0 {
			t.SetThrottle(millis)
		}
		if m.r.Unsent != nil {
			m.r.Unsent.SetThrottle(millis) // so the client list shows a throttled producer with acks=0
		}
		reply(resp)
	}
}

// mutates charges the client for partitions that it creates or deletes. Clients that know the error get one while they
// are above their quota. The others, such as librdkafka, only have to pause.
func (q *quotas) mutates(r *wire.Request, partitions int) error {
	return q.chargeMutations(r.Client(), r.ClientID, partitions, knowsQuotaError(r))
}

// knowsQuotaError reports whether a request can be refused for the quota of mutations (KIP-599).
func knowsQuotaError(r *wire.Request) bool {
	from, ok := map[kmsg.Key]int16{
		kmsg.CreateTopics: 6, kmsg.DeleteTopics: 5, kmsg.CreatePartitions: 3, kmsg.Metadata: 0,
	}[kmsg.Key(r.Key)]
	return ok && r.Version >= from
}

// chargeMutations is mutates without a request. Only with strict can it return an error.
func (q *quotas) chargeMutations(c *acl.Client, clientID string, partitions int, strict bool) error {
	if strict {
		if d := q.charge(c, clientID, quota.Mutations, 0).Duration; d > 0 {
			return failf(kerr.ThrottlingQuotaExceeded, "the client is above its quota %s; it can continue in %v",
				quota.Mutations, d.Round(time.Millisecond))
		}
	}
	q.charge(c, clientID, quota.Mutations, float64(partitions))
	return nil
}

// admit is Handler.Admit.
func (q *quotas) admit(addr netip.Addr) time.Duration {
	if !q.cluster.Image().Security().LimitsClients() {
		return 0
	}

	client := quota.Client{IP: addr.String()}
	if d := q.limiter.Charge(client, quota.Connections, 0).Duration; d > wire.MaxPause {
		return d
	}
	return min(q.limiter.Charge(client, quota.Connections, 1).Duration, wire.MaxPause)
}
