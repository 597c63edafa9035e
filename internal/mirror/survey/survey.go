// Package survey gives a mirror the topics, partitions and settings of its source. A Survey compares both sides once,
// and the Follower repeats that. Package mirror has the rules, such as M21.
package survey

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/mirror/link"
	"chronik/internal/mirror/source"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/record"
)

// termsAhead is the distance between the source's leader epochs and the first term of a mirrored topic (rule M2).
const termsAhead = 1_000_000

// Survey compares the source's topics with those here, and finds the commands that create the missing ones.
type Survey struct {
	Opt    *link.Options
	Src    *source.Client
	Mirror *metadata.Mirror
	Img    *metadata.Image
	// Replaces reports whether a mirrored topic may take the place of a topic here; nil: never.
	Replaces func(*metadata.Topic) bool

	// Settings has those of the source's topics that need a new mirrored topic.
	Settings map[string]source.Settings

	Create  []metadata.NewTopic
	grow    []metadata.MorePartitions
	Skipped []api.SkippedTopic
	// Unreadable are the topics for which the mirror's user lacks permissions.
	Unreadable []string
	// NoEpochs is true if the user lacks the permission for OffsetForLeaderEpoch.
	NoEpochs bool
}

func (s *Survey) skip(topic, format string, args ...any) {
	s.Skipped = append(s.Skipped, api.SkippedTopic{Topic: topic, Reason: fmt.Sprintf(format, args...)})
}

// skipFor leaves out a topic because of an error of the source.
func (s *Survey) skipFor(topic string, err error) {
	if source.Forbidden(err) {
		s.Unreadable = append(s.Unreadable, topic)
	}
	s.skip(topic, "%v", err)
}

// Look surveys the topics of a layout.
func (s *Survey) Look(ctx context.Context, layout source.Layout) error {
	var fresh []*source.Topic
	var names []string
	for _, name := range slices.Sorted(maps.Keys(layout.Topics)) {
		if t := layout.Topics[name]; s.wants(t) {
			fresh, names = append(fresh, t), append(names, name)
		}
	}
	if len(fresh) == 0 {
		return nil
	}
	settings, err := s.Src.Settings(ctx, names)
	if err != nil {
		return err
	}
	s.Settings = settings
	errs := s.sample(ctx, fresh)
	for _, t := range fresh {
		if err := cmp.Or(settings[t.Name].Err, errs[t.Name]); err != nil {
			s.skipFor(t.Name, err)
			continue
		}
		s.plan(t, settings[t.Name])
	}
	return ctx.Err()
}

// wants reports whether a topic of the source needs a new mirrored topic. If it has one, wants notes new partitions.
func (s *Survey) wants(t *source.Topic) bool {
	here := s.Img.Topic(t.Name)
	replace := here != nil && s.Replaces != nil && s.Replaces(here)
	ours := here != nil && here.Mirroring != nil && here.Mirroring.Mirror == s.Mirror.Name
	switch {
	case ours && !replace:
		s.noteGrowth(here, t)
	case !ours && !s.Mirror.Selects(t.Name):
	case t.Err != nil:
		s.skipFor(t.Name, t.Err)
	case here != nil && !replace:
		s.skip(t.Name, "a topic of this name exists here")
	case firstTerm(t, here) == 0:
		s.skip(t.Name, "a partition has no leader in the source, or its leader epochs are too high")
	default:
		return true
	}
	return false
}

func (s *Survey) noteGrowth(here *metadata.Topic, t *source.Topic) {
	c := here.Mirroring
	if !link.IsFetching(c) || c.State == metadata.CuttingOver || link.CheckIdentity(c, t) != nil ||
		len(t.Leaders) <= len(here.Partitions) {
		return
	}
	if first := firstTerm(t, nil); first != 0 {
		s.grow = append(s.grow, metadata.MorePartitions{
			Name: t.Name, Count: int32(len(t.Leaders)), FirstTerm: first, Revision: here.Revision(),
		})
	}
}

// firstTerm returns the term in which the groups of a mirrored topic begin; 0 if there is none. It is also above the
// terms of the topic that the mirrored topic replaces, which may be nil.
func firstTerm(t *source.Topic, old *metadata.Topic) ident.Term {
	highest := ident.Term(0)
	for _, l := range t.Leaders {
		if l.Epoch < 0 || l.Addr == "" {
			return 0
		}
		highest = max(highest, ident.Term(l.Epoch))
	}
	if old != nil {
		for _, mp := range old.Partitions {
			highest = max(highest, mp.FirstTerm)
		}
	}
	if highest > math.MaxInt32-2*termsAhead || len(t.Leaders) == 0 {
		return 0
	}
	return highest + termsAhead
}

// plan adds the command for a new mirrored topic.
func (s *Survey) plan(t *source.Topic, settings source.Settings) {
	via := append(topicconfig.Members(settings.Values[metadata.SourceSetting].Value), s.Mirror.Cluster)
	if slices.Contains(via, s.Img.ClusterID) {
		s.skip(t.Name, "the source copies it from this cluster")
		return
	}
	here := s.Img.Topic(t.Name)
	n := metadata.NewTopic{
		Name: t.Name, ID: t.ID, Partitions: int32(len(t.Leaders)), ReplicationFactor: s.Opt.Metadata.Image().DefaultFactor(),
		ClampReplication: true, Configs: configsFor(s.Opt, settings), FirstTerm: firstTerm(t, here),
		Mirroring: &metadata.Mirroring{
			Mirror: s.Mirror.Name, SourceID: t.ID, Via: via, State: metadata.Following,
			CaughtUpAt: s.Opt.Wall().UnixMilli(),
		},
	}
	if n.ID.IsZero() {
		n.ID = metadata.NewTopicID()
	}
	if here != nil {
		n.Replaces = here.Revision()
	}
	s.Create = append(s.Create, n)
}

// onlyOwn are settings that describe the source's machines. They are taken only if the topic has set them itself.
var onlyOwn = []string{"min.insync.replicas", "segment.bytes"}

// configsFor returns the settings of a mirrored topic: those that the source's topic has set, and those of its brokers
// that would differ here.
func configsFor(o *link.Options, from source.Settings) map[string]string {
	all, usual := map[string]string{}, o.TopicValues(nil)
	for name, v := range source.WithoutClosing(from.Values) {
		s := topicconfig.Find(name)
		if s == nil || slices.Contains(metadata.OwnSettings, name) {
			continue
		}
		value, err := s.Normalize(v.Value)
		if err != nil {
			continue // Chronik does not know the value
		}
		if v.Own || (!slices.Contains(onlyOwn, name) && o.TopicValues(map[string]string{name: value}) != usual) {
			all[name] = value
		}
	}
	return o.Metadata.Image().StorableSettings(all)
}

// sample reads the first batch of each topic as a mirrored topic would. It returns the errors by topic.
func (s *Survey) sample(ctx context.Context, topics []*source.Topic) map[string]error {
	byAddr := map[string][]source.Ask{}
	for _, t := range topics {
		l := t.Leaders[0]
		byAddr[l.Addr] = append(byAddr[l.Addr], source.Ask{Key: source.Key{Topic: t.Name}, ID: t.ID, Epoch: l.Epoch})
	}
	all := map[string]error{}
	for _, errs := range task.Map(slices.Collect(maps.Keys(byAddr)), func(addr string) map[string]error {
		return sampleAt(ctx, s.Src, addr, byAddr[addr])
	}) {
		maps.Copy(all, errs)
	}
	for _, err := range all {
		s.NoEpochs = s.NoEpochs || errors.Is(err, kerr.ClusterAuthorizationFailed)
	}
	return all
}

// sampleAt is sample for the partitions of one broker. It returns only the errors that do not pass by themselves.
func sampleAt(ctx context.Context, src *source.Client, addr string, asks []source.Ask) map[string]error {
	errs := map[string]error{}
	conn, err := src.Dial(ctx, addr)
	if err != nil {
		return errs // the mirrored topic waits for the broker
	}
	defer func() { _ = conn.Close() }()
	starts, _ := source.Offsets(ctx, conn, asks, source.Earliest) // each partition has its error
	epochs, _ := source.EpochEnds(ctx, conn, asks, make([]int32, len(asks)))
	for i, ask := range asks {
		ask.Offset = starts[i].Offset
		got, err := source.FetchOne(ctx, conn, ask, source.Limits{Bytes: 1, PartitionBytes: 1})
		if err != nil {
			break
		}
		for _, err := range []error{got.Answers[0].Err, epochs[i].Err} {
			if source.Forbidden(err) && errs[ask.Topic] == nil {
				errs[ask.Topic] = err
			}
		}
		switch h, err := record.Header(got.Answers[0].Batches); {
		case errors.Is(err, record.ErrUnsupportedMagic):
			errs[ask.Topic] = errors.New("it has messages in the format of Kafka before 0.11")
		case err == nil && h.Size() > partition.MaxBatch:
			errs[ask.Topic] = fmt.Errorf("it has a batch of %d bytes, at most %d are possible", h.Size(),
				partition.MaxBatch)
		}
	}
	return errs
}

// Rehearse applies the planned topics to a copy of the Image, and leaves out those that it refuses. It returns that
// copy.
func (s *Survey) Rehearse() (*metadata.Image, error) {
	after, created, err := s.Img.WithMirror(*s.Mirror, s.Create, s.Opt.ReplicaLimit)
	if err != nil {
		return nil, err
	}
	for _, t := range created {
		if t.Err != nil {
			s.skip(t.Name, "%s", t.Err.Message)
		}
	}
	s.Create = slices.DeleteFunc(s.Create, func(t metadata.NewTopic) bool { return s.IsSkipped(t.Name) })
	return after, nil
}

// IsSkipped reports whether the survey has left a topic out.
func (s *Survey) IsSkipped(topic string) bool {
	return slices.ContainsFunc(s.Skipped, func(t api.SkippedTopic) bool { return t.Topic == topic })
}

// partitionsAtOnce is the number of partitions from which a command takes no more topics.
const partitionsAtOnce = 2000

// Submit creates the planned topics and partitions. It returns the names of the new topics.
func (s *Survey) Submit(ctx context.Context) (created []string, err error) {
	avoid := s.Opt.Avoided(s.Img)
	for rest := s.Create; len(rest) > 0; {
		n, partitions := 0, 0
		for ; n < min(len(rest), link.ChangesAtOnce) && partitions < partitionsAtOnce; n++ {
			partitions += int(rest[n].Partitions)
		}
		res, err := s.Opt.Submit(ctx, &metadata.CreateTopics{Topics: rest[:n], Avoid: avoid})
		if err != nil {
			return created, err
		}
		for _, t := range res.(*metadata.CreateTopicsResult).Topics {
			switch {
			case t.Err == nil:
				created = append(created, t.Name)
			case !errors.Is(t.Err, metadata.ErrTopicExists): // else another node was faster
				s.skip(t.Name, "%s", t.Err.Message)
			}
		}
		rest = rest[n:]
	}
	if len(created) > 0 {
		s.Opt.Log.Info("mirror has new topics", "mirror", s.Mirror.Name, "topics", link.List(created))
	}
	return created, s.submitGrowth(ctx, avoid)
}

// submitGrowth adds the planned partitions. The next survey repeats those that have failed.
func (s *Survey) submitGrowth(ctx context.Context, avoid []ident.NodeID) error {
	if len(s.grow) == 0 {
		return nil
	}
	res, err := s.Opt.Submit(ctx, &metadata.CreatePartitions{Topics: s.grow, Avoid: avoid})
	if err != nil {
		return err
	}
	for _, t := range res.(*metadata.CreatePartitionsResult).Topics {
		if t.Err != nil && errors.Is(t.Err, metadata.ErrReplicaLimit) {
			return fmt.Errorf("the new partitions of %s are not copied: %s", t.Name, t.Err.Message)
		}
	}
	return nil
}
