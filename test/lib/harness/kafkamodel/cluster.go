// Package kafkamodel imitates an Apache Kafka cluster as the source of a mirror. It speaks the real protocol on the
// listeners that it is given, and a test changes its logs, groups and faults directly. It is meant for a synctest
// bubble: package inproc starts it.
//
// Each partition has one log, and its high watermark is always its end. Nothing happens by itself: there is no
// retention, no cleaner, no expiry and no election unless the test asks for it. JoinGroup and the coordinator of
// transactions are missing. The batches are written with package kmsg, so a bug of package record does not hide itself.
package kafkamodel

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Flavour is a release of Kafka.
type Flavour int

// The flavours. Kafka22 has no topic ids, no groups of KIP-848 and no IncrementalAlterConfigs.
const (
	Kafka4 Flavour = iota
	Kafka22
)

// Options of a Cluster. The zero value means one broker of Kafka 4 without logins.
type Options struct {
	Brokers int
	Flavour Flavour
	// MaxVersions lowers the newest version of APIs. A negative number removes the API.
	MaxVersions map[kmsg.Key]int16
	// Users has passwords by name. If it is set, each connection must log in with SASL PLAIN.
	Users map[string]string
	// SessionLifetime is connections.max.reauth.ms. 0 means that a login does not end.
	SessionLifetime time.Duration
	// AutoCreate is auto.create.topics.enable.
	AutoCreate bool
	// Settings are the brokers' own defaults for topics, by the name of the topic's setting.
	Settings map[string]string
	// ACLs are only listed, not enforced. nil means that there is no authorizer.
	ACLs []kmsg.DescribeACLsResponseResource
	// Quotas are only listed, not enforced.
	Quotas []kmsg.DescribeClientQuotasResponseEntry
}

// Cluster is the model. Its brokers have the ids 1, 2 and so on. All methods may be called from any goroutine, also
// from a hook.
type Cluster struct {
	t      testing.TB
	opt    Options
	listen func(addr string) (net.Listener, error)
	tasks  sync.WaitGroup

	mu           sync.Mutex    // guards the brokers, topics, partitions and groups, too
	changed      chan struct{} // closed and replaced at each change
	id           string
	brokers      []*broker
	topics       map[string]*Topic
	denied       map[string]bool
	forbidden    map[Right]bool
	groups       map[string]*group
	hook         func(Call) Action
	throttle     time.Duration
	sessionSlots int
	autoAsked    []string
	lastConn     int
	lastSession  int32
	nextProducer int64
}

type broker struct {
	id       int32
	host     string
	stop     func() // nil while the broker is down
	hangs    bool
	stale    *kmsg.MetadataResponse
	sessions map[int32]*session
}

const port = 9092

// Start starts brokers on the addresses NAME-1:9092, NAME-2:9092 and so on.
func Start(t testing.TB, name string, listen func(addr string) (net.Listener, error), opt Options) *Cluster {
	id := newID()
	c := &Cluster{
		t: t, opt: opt, listen: listen, changed: make(chan struct{}), id: base64.RawURLEncoding.EncodeToString(id[:]),
		topics: map[string]*Topic{}, denied: map[string]bool{}, groups: map[string]*group{}, sessionSlots: 1000,
		forbidden: map[Right]bool{},
	}
	for id := int32(1); id <= int32(max(opt.Brokers, 1)); id++ {
		c.brokers = append(c.brokers, &broker{id: id, host: fmt.Sprintf("%s-%d", name, id)})
	}
	for _, b := range c.brokers {
		c.Up(b.id)
	}
	return c
}

func newID() (id [16]byte) {
	_, _ = rand.Read(id[:])
	return id
}

// Close stops all brokers and waits for their goroutines.
func (c *Cluster) Close() {
	for _, b := range c.brokers {
		c.Down(b.id)
	}
	c.tasks.Wait()
}

// read locks the cluster and returns the function that unlocks it.
func (c *Cluster) read() func() {
	c.mu.Lock()
	return c.mu.Unlock
}

// change is read, and wakes waiting requests at the end.
func (c *Cluster) change() func() {
	c.mu.Lock()
	return func() {
		c.wake()
		c.mu.Unlock()
	}
}

func (c *Cluster) wake() {
	close(c.changed)
	c.changed = make(chan struct{})
}

// await releases the lock until the next change. It returns false if ctx has ended.
func (c *Cluster) await(ctx context.Context) bool {
	changed := c.changed
	c.mu.Unlock()
	defer c.mu.Lock()
	select {
	case <-changed:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// Addr returns the address of a broker.
func (c *Cluster) Addr(id int32) string { return fmt.Sprintf("%s:%d", c.brokers[id-1].host, port) }

// Addrs returns the addresses of all brokers.
func (c *Cluster) Addrs() (addrs []string) {
	for _, b := range c.brokers {
		addrs = append(addrs, c.Addr(b.id))
	}
	return addrs
}

// Up starts a broker that is down. It takes over the partitions that have no leader.
func (c *Cluster) Up(id int32) {
	defer c.change()()
	b := c.brokers[id-1]
	l, err := c.listen(c.Addr(id))
	if err != nil {
		c.t.Errorf("broker %d of the model: %v", id, err)
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	b.sessions = map[int32]*session{}
	b.stop = func() {
		cancel()
		_ = l.Close()
	}
	c.tasks.Go(func() { c.accept(ctx, b, l) })
	c.electLeaders()
}

// Down stops a broker. It leaves the metadata, and other brokers take over its partitions and groups.
func (c *Cluster) Down(id int32) {
	defer c.change()()
	if b := c.brokers[id-1]; b.stop != nil {
		b.stop()
		b.stop = nil
		c.electLeaders()
	}
}

func (c *Cluster) electLeaders() {
	for _, t := range c.topics {
		for _, p := range t.partitions {
			if next := c.running(int(p.index)); next != nil && c.brokers[p.leader-1].stop == nil {
				p.elect(next.id, p.epoch+1)
			}
		}
	}
}

// running returns the first running broker from the position n on, or nil.
func (c *Cluster) running(n int) *broker {
	for i := range c.brokers {
		if b := c.brokers[(n+i)%len(c.brokers)]; b.stop != nil {
			return b
		}
	}
	return nil
}

// Hang lets a broker keep its partitions and accept connections, but neither handle nor answer requests.
func (c *Cluster) Hang(id int32, on bool) {
	defer c.change()()
	c.brokers[id-1].hangs = on
}

// StaleMetadata lets a broker answer Metadata with the present state until it is turned off.
func (c *Cluster) StaleMetadata(id int32, on bool) {
	defer c.change()()
	c.brokers[id-1].stale = nil
	if on {
		c.brokers[id-1].stale = c.allMetadata()
	}
}

// ID returns the cluster id.
func (c *Cluster) ID() string {
	defer c.read()()
	return c.id
}

// SetID changes the cluster id. Connections stay open.
func (c *Cluster) SetID(id string) {
	defer c.change()()
	c.id = id
}

// Throttle answers each Fetch with this throttle time and without partitions, and mutes its connection that long.
// 0 ends it.
func (c *Cluster) Throttle(d time.Duration) {
	defer c.change()()
	c.throttle = d
}

// LimitSessions sets the size of each broker's cache of fetch sessions. Existing sessions stay.
func (c *Cluster) LimitSessions(n int) {
	defer c.change()()
	c.sessionSlots = n
}

// ForgetSessions empties the caches of fetch sessions.
func (c *Cluster) ForgetSessions() {
	defer c.change()()
	for _, b := range c.brokers {
		clear(b.sessions)
	}
}

// Deny refuses all requests for the topic of this name, and hides it in lists.
func (c *Cluster) Deny(topic string, on bool) {
	defer c.change()()
	c.denied[topic] = on
}

// AutoCreationAsked returns the topics that Metadata requests have named while they allowed their creation.
func (c *Cluster) AutoCreationAsked() []string {
	defer c.read()()
	return slices.Clone(c.autoAsked)
}

// Topic is a topic of the model. One that is created again is another Topic.
type Topic struct {
	Name string
	ID   [16]byte

	c          *Cluster
	partitions []*Partition
	settings   map[string]string
}

// CreateTopic creates a topic with a new id, and replaces one of the same name. Settings have the form name=value.
// Partition 0 is led by broker 1, partition 1 by the next one, and so on, all in epoch 0.
func (c *Cluster) CreateTopic(name string, partitions int, settings ...string) *Topic {
	defer c.change()()
	t := c.createTopic(name, partitions)
	for _, r := range Parse(settings...) {
		t.settings[string(r.Key)] = string(r.Value)
	}
	return t
}

func (c *Cluster) createTopic(name string, partitions int) *Topic {
	c.deleteTopic(name)
	t := &Topic{Name: name, ID: newID(), c: c, settings: map[string]string{}}
	t.addPartitions(partitions)
	c.topics[name] = t
	return t
}

// DeleteTopic deletes a topic and the offsets that groups have committed for it.
func (c *Cluster) DeleteTopic(name string) {
	defer c.change()()
	c.deleteTopic(name)
}

func (c *Cluster) deleteTopic(name string) {
	delete(c.topics, name)
	for _, g := range c.groups {
		delete(g.offsets, name)
	}
}

// Topic returns the topic of this name, or nil.
func (c *Cluster) Topic(name string) *Topic {
	defer c.read()()
	return c.topics[name]
}

// AddPartitions adds n partitions.
func (t *Topic) AddPartitions(n int) {
	defer t.c.change()()
	t.addPartitions(n)
}

func (t *Topic) addPartitions(n int) {
	for range n {
		p := &Partition{c: t.c, topic: t, index: int32(len(t.partitions)), producers: map[int64]*producer{}}
		p.elect(1, 0)
		if b := t.c.running(len(t.partitions)); b != nil {
			p.leader = b.id
		}
		t.partitions = append(t.partitions, p)
	}
}

// Partition returns a partition that exists.
func (t *Topic) Partition(index int32) *Partition {
	defer t.c.read()()
	return t.partitions[index]
}

// Set gives the topic a setting of its own. It is not checked.
func (t *Topic) Set(name, value string) {
	defer t.c.change()()
	t.settings[name] = value
}

// Unset returns a setting to the default.
func (t *Topic) Unset(name string) {
	defer t.c.change()()
	delete(t.settings, name)
}

// Settings returns the topic's own settings.
func (t *Topic) Settings() map[string]string {
	defer t.c.read()()
	return maps.Clone(t.settings)
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
