package metadata

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/feature"
	"chronik/internal/security/acl"
)

// The encoded Image is lines of JSON, in a fixed order (docs/internals/formats/metadata.md):
//
//	{"format":"chronik-metadata","version":…,…}   counters, cluster id
//	{"cluster":{…}}                                the cluster version and its hold
//	{"original":{…}}                               addresses that a staging cluster must not use
//	{"cluster_settings":{"index":9,"values":{…}}}  the settings that are equal on all nodes
//	{"decommissioned":[4]}                         node ids that cannot register
//	{"schema_id_floor":7}                          below each new schema id
//	{"erased":true}                                the cluster has had an erasure
//	{"erasure":{…}}                                the oldest first
//	{"broker":{…}}                                 by node id
//	{"removed":{"store":"…","node":3}}             by directory id
//	{"configs":{"node":0,"values":{…}}}            by node id, 0 = all brokers
//	{"settings":{"id":"…","values":{…}}}           by the id of the consumer group or share group
//	{"auth":{…}}                                   ACL mode, revoked certificates, secret
//	{"user":{…}}                                   by name
//	{"acl":{…}}                                    by resource, name and the other fields
//	{"quota":{…}}                                  by entity
//	{"tiers":{…}}                                  id of the object store, ancestors
//	{"fence":{…}}                                  folder in the object store, fencing token
//	{"mirror":{…}}                                 by name
//	{"topic":{…}}                                  by name
//	{"group":{…}}                                  by group id
//	{"end":N}                                      N = the lines between
const (
	imageFormat  = "chronik-metadata"
	imageVersion = 15
	// peerVersion is the version of an Image that release 0.10 must read: one with a lower cluster version than 0.11.
	peerVersion = 14
	// firstVersion is the oldest one. Later versions have only added lines and fields.
	firstVersion = 1
	// maxImageLine bounds one line: a topic's configs or a group's replicas.
	maxImageLine = 64 << 20
)

// ErrCorruptImage is wrapped by ReadImage's errors.
var ErrCorruptImage = errors.New("metadata: corrupt image")

type headerLine struct {
	Format         string            `json:"format"`
	Version        int               `json:"version"`
	Index          ident.Index       `json:"index"`
	Level          int               `json:"level"`
	ClusterID      string            `json:"cluster_id"`
	Coordinators   int32             `json:"coordinators"`
	NextRaftGroup  ident.RaftGroupID `json:"next_group"`
	NextReplica    ident.ReplicaID   `json:"next_replica"`
	NextProducerID int64             `json:"next_producer_id"`
}

type removedLine struct {
	DirectoryID ident.DirectoryID `json:"store"`
	Node        ident.NodeID      `json:"node"`
}

type configLine struct {
	Node   ident.NodeID      `json:"node"`
	Values map[string]string `json:"values"`
}

type settingsLine struct {
	ID     string            `json:"id"`
	Values map[string]string `json:"values"`
}

type topicLine struct {
	ID        TopicID           `json:"id"`
	Name      string            `json:"name"`
	Internal  bool              `json:"internal,omitempty"`
	Count     int               `json:"partitions"`
	Configs   map[string]string `json:"configs,omitempty"`
	Mirroring *Mirroring        `json:"copy,omitempty"`
	Origin    *Origin           `json:"origin,omitempty"`
	Hold      *Hold             `json:"hold,omitempty"`
	Closed    ident.Index       `json:"closed,omitempty"`
	CreatedAt ident.Index       `json:"created_at"`
	Source    TopicID           `json:"source,omitzero"`
}

type raftGroupLine struct {
	RaftGroup ident.RaftGroupID `json:"group"`
	// Txn: a transaction coordinator. The other kinds follow from the ids.
	Txn        bool              `json:"txn,omitempty"`
	TopicID    TopicID           `json:"topic_id,omitzero"`
	Partition  int32             `json:"partition,omitempty"`
	Generation uint64            `json:"generation"`
	Replicas   []Replica         `json:"replicas"`
	Removing   []ident.ReplicaID `json:"removing,omitempty"`
	Move       *Move             `json:"move,omitempty"`
	Founders   []Founder         `json:"founders"`
	FirstTerm  ident.Term        `json:"first_term,omitempty"`
	CreatedAt  ident.Index       `json:"created_at,omitempty"`

	WantedReplicas int16 `json:"wanted_replicas,omitempty"`
}

type imageLine struct {
	// The header cannot have the cluster version: earlier releases take an unknown field there for corruption.
	Cluster *ClusterVersion `json:"cluster,omitempty"`

	ClusterSettings *storedSettings `json:"cluster_settings,omitempty"`
	Decommissioned  []ident.NodeID  `json:"decommissioned,omitempty"`
	SchemaIDFloor   int32           `json:"schema_id_floor,omitempty"`
	Erased          bool            `json:"erased,omitempty"`
	Erasure         *Erasure        `json:"erasure,omitempty"`

	Original  *Original      `json:"original,omitempty"`
	Broker    *Broker        `json:"broker,omitempty"`
	Removed   *removedLine   `json:"removed,omitempty"`
	Configs   *configLine    `json:"configs,omitempty"`
	Settings  *settingsLine  `json:"settings,omitempty"`
	Auth      *authLine      `json:"auth,omitempty"`
	User      *User          `json:"user,omitempty"`
	ACL       *acl.ACL       `json:"acl,omitempty"`
	Quota     *Quota         `json:"quota,omitempty"`
	Tiers     *Tiers         `json:"tiers,omitempty"`
	Fence     *Fence         `json:"fence,omitempty"`
	Mirror    *Mirror        `json:"mirror,omitempty"`
	Topic     *topicLine     `json:"topic,omitempty"`
	RaftGroup *raftGroupLine `json:"group,omitempty"`
	End       *int           `json:"end,omitempty"`
}

// WriteTo writes the Image's encoding. Equal Images have equal bytes.
func (i *Image) WriteTo(w io.Writer) (int64, error) {
	cw := &countingWriter{w: w}
	bw := bufio.NewWriterSize(cw, 64<<10)
	enc := json.NewEncoder(bw)
	enc.SetEscapeHTML(false)
	if err := i.encode(enc); err != nil {
		return cw.n, err
	}
	err := bw.Flush()
	return cw.n, err
}

func (i *Image) version() int {
	if i.ClusterVersion.Version >= feature.V011 {
		return imageVersion
	}
	return peerVersion
}

// clusterLines returns the lines that follow the header.
func (i *Image) clusterLines() (lines []imageLine) {
	if i.ClusterVersion.Version != 0 {
		lines = append(lines, imageLine{Cluster: &i.ClusterVersion})
	}
	if i.Original != nil {
		lines = append(lines, imageLine{Original: i.Original})
	}
	if i.stored.Index != 0 {
		lines = append(lines, imageLine{ClusterSettings: &i.stored})
	}
	if len(i.Decommissioned) > 0 {
		lines = append(lines, imageLine{Decommissioned: i.Decommissioned})
	}
	if i.SchemaIDFloor > 0 {
		lines = append(lines, imageLine{SchemaIDFloor: i.SchemaIDFloor})
	}
	if i.Erasures != nil {
		lines = append(lines, imageLine{Erased: true})
	}
	for _, e := range i.Erasures.All() {
		lines = append(lines, imageLine{Erasure: e})
	}
	return lines
}

func (i *Image) encode(enc *json.Encoder) error {
	err := enc.Encode(headerLine{
		Format:         imageFormat,
		Version:        i.version(),
		Index:          i.Index,
		Level:          i.Level,
		ClusterID:      i.ClusterID,
		Coordinators:   i.CoordinatorCount,
		NextRaftGroup:  i.NextRaftGroup,
		NextReplica:    i.NextReplica,
		NextProducerID: i.NextProducerID,
	})
	lines := 0
	line := func(l imageLine) bool {
		lines++
		err = enc.Encode(l)
		return err == nil
	}
	for _, l := range i.clusterLines() {
		if err == nil {
			line(l)
		}
	}
	if err == nil {
		i.tree.brokers.Scan(func(_ ident.NodeID, b *Broker) bool { return line(imageLine{Broker: b}) })
	}
	if err == nil {
		i.tree.removed.Scan(func(store string, n ident.NodeID) bool {
			return line(imageLine{Removed: &removedLine{ident.DirectoryID([]byte(store)), n}})
		})
	}
	if err == nil {
		i.tree.configs.Scan(func(n ident.NodeID, c map[string]string) bool {
			return line(imageLine{Configs: &configLine{n, c}})
		})
	}
	if err == nil {
		i.tree.groupConfigs.Scan(func(id string, own map[string]string) bool {
			return line(imageLine{Settings: &settingsLine{id, own}})
		})
	}
	if err == nil {
		i.Security().encode(line)
	}
	if err == nil && !i.Tiers.IsZero() {
		line(imageLine{Tiers: &i.Tiers})
	}
	if err == nil && i.Fence.Index != 0 {
		line(imageLine{Fence: &i.Fence})
	}
	if err == nil {
		i.tree.mirrors.Scan(func(_ string, m *Mirror) bool { return line(imageLine{Mirror: m}) })
	}
	if err == nil {
		i.tree.topics.Scan(func(_ string, t *Topic) bool {
			return line(imageLine{Topic: &topicLine{
				t.ID, t.Name, t.Internal, len(t.Partitions), t.Configs, t.Mirroring, t.Origin, t.Hold, t.Closed,
				t.CreatedAt, t.Source,
			}})
		})
	}
	if err == nil {
		i.tree.groups.Scan(func(_ ident.RaftGroupID, p *Partition) bool {
			return line(imageLine{RaftGroup: &raftGroupLine{
				p.RaftGroup, p.Kind == ident.KindTxn, p.TopicID, p.Partition, p.Generation,
				p.Replicas, p.Removing, p.Move,
				p.Founders, p.FirstTerm, p.CreatedAt, p.WantedReplicas,
			}})
		})
	}
	if err != nil {
		return err
	}
	return enc.Encode(imageLine{End: &lines})
}

type countingWriter struct {
	w io.Writer
	n int64
}

func (c *countingWriter) Write(b []byte) (int, error) {
	n, err := c.w.Write(b)
	c.n += int64(n)
	return n, err
}

// ReadImage reads the encoding of WriteTo. It reads one line at a time and never allocates
// more than it has read. Errors wrap ErrCorruptImage and name the line.
func ReadImage(r io.Reader) (*Image, error) {
	sc := bufio.NewScanner(r)
	sc.Buffer(make([]byte, 0, 64<<10), maxImageLine)
	d := &imageReader{work: newWork(emptyImage()), counts: map[TopicID]int{}, seen: map[ident.ReplicaID]bool{}}
	n := 0
	for sc.Scan() {
		n++
		if err := d.line(n, sc.Bytes()); err != nil {
			return nil, fmt.Errorf("%w: line %d: %w", ErrCorruptImage, n, err)
		}
	}
	if err := sc.Err(); err != nil {
		return nil, fmt.Errorf("%w: line %d: %w", ErrCorruptImage, n+1, err)
	}
	if err := d.finish(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCorruptImage, err)
	}
	d.work.img.security = d.security.result()
	return d.work.done(), nil
}

type imageReader struct {
	work     *work
	counts   map[TopicID]int // number of partitions that each topic must have at the end
	seen     map[ident.ReplicaID]bool
	security securityReader
	lines    int
	ended    bool
}

func (d *imageReader) line(n int, b []byte) error {
	if n == 1 {
		return d.header(b)
	}
	if d.ended {
		return errors.New("behind the end")
	}
	var l imageLine
	if err := strictJSON(b, &l); err != nil {
		return err
	}
	d.lines++
	switch {
	case l.Cluster != nil:
		d.work.img.ClusterVersion = *l.Cluster
		return l.Cluster.checkStored()
	case l.Original != nil:
		d.work.img.Original = l.Original
	case l.ClusterSettings != nil:
		return d.work.storeSettings(l.ClusterSettings.Index, l.ClusterSettings.Values)
	case len(l.Decommissioned) > 0:
		d.work.img.Decommissioned = l.Decommissioned
	case l.SchemaIDFloor > 0:
		d.work.img.SchemaIDFloor = l.SchemaIDFloor
	case l.Erased || l.Erasure != nil:
		return d.erasure(l.Erasure)
	case l.Broker != nil:
		if l.Broker.Node <= 0 || d.work.img.Broker(l.Broker.Node) != nil {
			return fmt.Errorf("broker %d", l.Broker.Node)
		}
		d.work.img.tree.brokers.Set(l.Broker.Node, l.Broker)
	case l.Removed != nil:
		d.work.img.tree.removed.Set(string(l.Removed.DirectoryID[:]), l.Removed.Node)
	case l.Configs != nil:
		d.work.img.tree.configs.Set(l.Configs.Node, l.Configs.Values)
	case l.Settings != nil:
		if len(l.Settings.Values) == 0 || d.work.img.GroupConfigs(l.Settings.ID) != nil {
			return fmt.Errorf("settings of the group %q", l.Settings.ID)
		}
		d.work.img.tree.groupConfigs.Set(l.Settings.ID, l.Settings.Values)
	case l.Auth != nil:
		return d.security.auth(l.Auth)
	case l.User != nil:
		return d.security.user(l.User)
	case l.ACL != nil:
		return d.security.acl(l.ACL)
	case l.Quota != nil:
		return d.security.quota(l.Quota)
	case l.Tiers != nil:
		if !d.work.img.Tiers.IsZero() {
			return errors.New("a second line about tiers")
		}
		d.work.img.Tiers = *l.Tiers
		return l.Tiers.check()
	case l.Fence != nil:
		if d.work.img.Fence.Index != 0 || l.Fence.Index == 0 {
			return errors.New("a second fence, or one without an index")
		}
		d.work.img.Fence = *l.Fence
		return l.Fence.check()
	case l.Mirror != nil:
		if checkMirrorName(l.Mirror.Name) != nil || d.work.img.Mirror(l.Mirror.Name) != nil {
			return fmt.Errorf("mirror %q", l.Mirror.Name)
		}
		d.work.img.tree.mirrors.Set(l.Mirror.Name, l.Mirror)
	case l.Topic != nil:
		return d.topic(l.Topic)
	case l.RaftGroup != nil:
		return d.group(l.RaftGroup)
	case l.End != nil:
		d.ended = true
		if *l.End != d.lines-1 {
			return fmt.Errorf("%d lines, not %d", d.lines-1, *l.End)
		}
	default:
		return errors.New("an empty line")
	}
	return nil
}

func (d *imageReader) header(b []byte) error {
	var h headerLine
	if err := strictJSON(b, &h); err != nil {
		return err
	}
	if h.Format != imageFormat {
		return fmt.Errorf("format %q, want %q", h.Format, imageFormat)
	}
	if h.Version < firstVersion || h.Version >= imageVersion {
		if err := codec.CheckVersion(h.Version, imageVersion); err != nil {
			return fmt.Errorf("metadata of %w", err)
		}
	}
	i := d.work.img
	i.Index = h.Index
	i.Level = h.Level
	i.ClusterID = h.ClusterID
	i.CoordinatorCount = h.Coordinators
	i.NextRaftGroup, i.NextReplica, i.NextProducerID = h.NextRaftGroup, h.NextReplica, h.NextProducerID
	return nil
}

// erasure adds an erasure, or with nil only notes that there was one.
func (d *imageReader) erasure(e *Erasure) error {
	all := d.work.img.Erasures.All()
	if e == nil {
		d.work.img.Erasures = &Erasures{all}
		return nil
	}
	d.work.img.Erasures = &Erasures{append(all, e)}
	return e.check()
}

func (d *imageReader) topic(l *topicLine) error {
	if l.ID.IsZero() || d.work.img.Topic(l.Name) != nil || d.work.img.TopicByID(l.ID) != nil {
		return fmt.Errorf("topic %q named twice or without an id", l.Name)
	}
	if l.Mirroring != nil && d.work.img.Mirror(l.Mirroring.Mirror) == nil {
		return fmt.Errorf("topic %q belongs to the unknown mirror %q", l.Name, l.Mirroring.Mirror)
	}
	if err := l.Origin.check(l.Count); err != nil {
		return fmt.Errorf("topic %q: %s", l.Name, err.Message)
	}
	if err := l.Hold.check(); err != nil {
		return fmt.Errorf("topic %q: %w", l.Name, err)
	}
	d.counts[l.ID] = l.Count
	d.work.putTopic(&Topic{
		ID: l.ID, Name: l.Name, Internal: l.Internal, Configs: l.Configs, Mirroring: l.Mirroring, Origin: l.Origin,
		Hold: l.Hold, Closed: l.Closed, CreatedAt: l.CreatedAt, Source: l.Source,
	})
	d.work.img.tree.normalized.Set(normalize(l.Name), strings.Clone(l.Name))
	return nil
}

// kind returns the group's kind.
func (l *raftGroupLine) kind() ident.RaftGroupKind {
	switch {
	case l.RaftGroup == ident.MetaRaftGroup:
		return ident.KindMetadata
	case l.Txn:
		return ident.KindTxn
	case l.TopicID.IsZero():
		return ident.KindOffsets
	default:
		return ident.KindPartition
	}
}

// group adds a group. The groups of a topic come in order of partition, as their ids rise.
func (d *imageReader) group(l *raftGroupLine) error {
	p := &Partition{
		RaftGroup: l.RaftGroup, Kind: l.kind(), TopicID: l.TopicID, Partition: l.Partition, Generation: l.Generation,
		Replicas: l.Replicas, Removing: l.Removing, Move: l.Move, Founders: l.Founders, FirstTerm: l.FirstTerm,
		CreatedAt: l.CreatedAt, WantedReplicas: l.WantedReplicas,
	}
	img := d.work.img
	if p.RaftGroup == 0 || p.RaftGroup >= img.NextRaftGroup || img.Partition(p.RaftGroup) != nil {
		return fmt.Errorf("group %d", p.RaftGroup)
	}
	switch p.Kind {
	case ident.KindMetadata:
		p.Topic = MetaTopic
	case ident.KindOffsets:
		p.Topic = OffsetsTopic
		if int(p.Partition) != len(img.Coordinators) {
			return fmt.Errorf("group %d is coordinator %d, want %d", p.RaftGroup, p.Partition, len(img.Coordinators))
		}
	case ident.KindTxn:
		p.Topic = TxnTopic
		if int(p.Partition) != len(img.TxnCoordinators) || !p.TopicID.IsZero() {
			return fmt.Errorf("group %d is transaction coordinator %d, want %d", p.RaftGroup, p.Partition,
				len(img.TxnCoordinators))
		}
	case ident.KindPartition:
		t := img.TopicByID(p.TopicID)
		if t == nil || int(p.Partition) != len(t.Partitions) {
			return fmt.Errorf("group %d is partition %d of topic %s", p.RaftGroup, p.Partition, p.TopicID)
		}
		p.Topic = t.Name
	}
	for _, r := range p.Replicas {
		if r.ID == 0 || r.ID >= img.NextReplica || r.Node <= 0 || d.seen[r.ID] {
			return fmt.Errorf("group %d: replica %d", p.RaftGroup, r.ID)
		}
		d.seen[r.ID] = true
	}
	d.work.setPartition(p)
	return nil
}

func (d *imageReader) finish() error {
	if !d.ended {
		return errors.New("the end line is missing")
	}
	for t := range d.work.img.Topics() {
		if len(t.Partitions) != d.counts[t.ID] {
			return fmt.Errorf("topic %s has %d partitions, want %d", t.Name, len(t.Partitions), d.counts[t.ID])
		}
	}
	if (d.work.img.ClusterID == "") != (d.work.img.Meta == nil) {
		return errors.New("a cluster without its metadata group")
	}
	return nil
}
