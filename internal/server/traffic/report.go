package traffic

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/kafkaext"
	"chronik/internal/client/adminapi"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
)

// methodClients asks a node for its clients.
var methodClients = peers.Method[question, []adminapi.KafkaClient]{Name: "admin.clients", Timeout: askTimeout}

// AddMethods adds the methods that the Meter answers.
func (m *Meter) AddMethods(methods peers.Methods) { methodClients.Handle(methods, m.report) }

// question selects clients by their names. Empty fields match all.
type question struct {
	User     string `json:"user,omitempty"`
	Address  string `json:"address,omitempty"`
	ClientID string `json:"client_id,omitempty"`
	// Topic leaves out other topics, but no client: a reader may have its group here, and its partitions elsewhere.
	Topic string `json:"topic,omitempty"`
	// Throttled leaves out the clients that no quota slows. A node of release 0.10 ignores it.
	Throttled bool `json:"throttled,omitempty"`
}

// matches reports whether q asks for a name. A client id also finds its pattern, and a pattern its client ids.
func (q *question) matches(n name) bool {
	if cmp.Or(q.User, n.User) != n.User || cmp.Or(q.Address, n.Address) != n.Address {
		return false
	}
	id := clip(q.ClientID)
	if strings.Contains(n.ClientID, id) {
		return true
	}
	if n.Pattern {
		return n.ClientID == patternOf(name{ClientID: id}).ClientID
	}
	return patternOf(n).ClientID == id
}

func (m *Meter) report(_ context.Context, q question) ([]adminapi.KafkaClient, error) {
	all := m.clients()
	slices.SortFunc(all, func(a, b *client) int { return compareNames(a.name, b.name) })
	rows := []adminapi.KafkaClient{}
	for _, c := range all {
		if !q.matches(c.name) {
			continue
		}
		if row := c.report(m, q.Topic); !q.Throttled || row.IsThrottled() {
			rows = append(rows, row)
		}
	}
	return rows, nil
}

// report returns the client's counts, without the sums of its kinds of requests.
func (c *client) report(m *Meter, topic string) adminapi.KafkaClient {
	c.mu.Lock()
	defer c.mu.Unlock()
	now, img := m.now(), m.metadata.Image()
	c.advance(now, img)
	row := adminapi.KafkaClient{
		ClientName: c.name, Library: c.library, Rack: c.rack.name, Nodes: []int32{int32(m.node)},
		Connections: int(c.connections.Load()), Opened: c.opened.read(now), IdleSeconds: seconds(now - c.activeAt),
		BytesIn: c.bytes[inbound].read(now), BytesOut: c.bytes[outbound].read(now), Throttled: c.throttled.read(now),
		Writes: c.reportTopics(inbound, topic, now, img), Reads: c.reportTopics(outbound, topic, now, img),
		Groups: slices.Clone(c.groups), MoreTopics: c.moreTopics, MoreGroups: c.moreGroups,
		QueuedMs: c.queuedMs.read(now),
	}
	if row.Connections > 0 {
		row.PauseSeconds = seconds(max(c.pause.until-now, 0))
	}
	for _, k := range c.kinds {
		one := adminapi.ClientRequests{
			Kind: kafkaext.NameForKey(k.key), Requests: k.requests.read(now), Errors: k.errors.read(now),
		}
		if err := kerr.TypedErrorForCode(k.lastError); err != nil {
			one.LastError, one.LastErrorSeconds = err.Message, seconds(now-k.failedAt)
		}
		row.Kinds = append(row.Kinds, one)
	}
	return row
}

func (c *client) reportTopics(d direction, only string, now time.Duration, img *metadata.Image) []adminapi.ClientTopic {
	var list []adminapi.ClientTopic
	for id, use := range c.topics {
		f, t := &use.flows[d], img.TopicByID(id)
		if !f.used || t == nil || cmp.Or(only, t.Name) != t.Name {
			continue
		}
		list = append(list, adminapi.ClientTopic{
			Topic: t.Name, Bytes: f.bytes.read(now), Records: f.records.read(now), Refused: f.refused,
			IdleSeconds: seconds(now - f.usedAt),
		})
	}
	return list
}

func seconds(d time.Duration) int64 { return int64(d / time.Second) }
