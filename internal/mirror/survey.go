package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"unicode"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/mirror/source"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/record"
)

// termsAhead is the distance between the source's leader epochs and the first term of a mirrored topic (rule M2).
const termsAhead = 1_000_000

// survey compares the source's topics with those here, and finds the commands that create the missing ones.
type survey struct {
	opt    *Options
	src    *source.Client
	mirror *metadata.Mirror
	img    *metadata.Image
	// replaces reports whether a mirrored topic may take the place of a topic here; nil: never.
	replaces func(*metadata.Topic) bool

	// settings has those of the source's topics that need a new mirrored topic.
	settings map[string]source.Settings

	create  []metadata.NewTopic
	grow    []metadata.MorePartitions
	skipped []api.SkippedTopic
	// unreadable are the topics for which the mirror's user lacks rights.
	unreadable []string
	// noEpochs is true if the user lacks the right for OffsetForLeaderEpoch.
	noEpochs bool
}

func (s *survey) skip(topic, format string, args ...any) {
	s.skipped = append(s.skipped, api.SkippedTopic{Topic: topic, Reason: fmt.Sprintf(format, args...)})
}

// skipFor leaves out a topic because of an error of the source.
func (s *survey) skipFor(topic string, err error) {
	if forbidden(err) {
		s.unreadable = append(s.unreadable, topic)
	}
	s.skip(topic, "%v", err)
}

// look surveys the topics of a layout.
func (s *survey) look(ctx context.Context, layout source.Layout) error {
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
	settings, err := s.src.Settings(ctx, names)
	if err != nil {
		return err
	}
	s.settings = settings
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
func (s *survey) wants(t *source.Topic) bool {
	here := s.img.Topic(t.Name)
	replace := here != nil && s.replaces != nil && s.replaces(here)
	ours := here != nil && here.Mirroring != nil && here.Mirroring.Mirror == s.mirror.Name
	switch {
	case ours && !replace:
		s.noteGrowth(here, t)
	case !ours && !s.mirror.Selects(t.Name):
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

func (s *survey) noteGrowth(here *metadata.Topic, t *source.Topic) {
	c := here.Mirroring
	if !isFetching(c) || c.State == metadata.CuttingOver || identity(c, t) != nil ||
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
func (s *survey) plan(t *source.Topic, settings source.Settings) {
	via := append(topicconfig.Members(settings.Values[metadata.SourceSetting].Value), s.mirror.Cluster)
	if slices.Contains(via, s.img.ClusterID) {
		s.skip(t.Name, "the source copies it from this cluster")
		return
	}
	here := s.img.Topic(t.Name)
	n := metadata.NewTopic{
		Name: t.Name, ID: t.ID, Partitions: int32(len(t.Leaders)), ReplicationFactor: s.opt.Replication,
		ClampReplication: true, Configs: s.opt.configs(settings), FirstTerm: firstTerm(t, here),
		Mirroring: &metadata.Mirroring{
			Mirror: s.mirror.Name, SourceID: t.ID, Via: via, State: metadata.Following,
			CaughtUpAt: s.opt.Wall().UnixMilli(),
		},
	}
	if n.ID.IsZero() {
		n.ID = metadata.NewTopicID()
	}
	if here != nil {
		n.Replaces = here.Revision()
	}
	s.create = append(s.create, n)
}

// onlyOwn are settings that describe the source's machines. They are taken only if the topic has set them itself.
var onlyOwn = []string{"min.insync.replicas", "segment.bytes"}

// configs returns the settings of a mirrored topic: those that the source's topic has set, and those of its brokers
// that would differ here.
func (o *Options) configs(from source.Settings) map[string]string {
	all, usual := map[string]string{}, o.settings(nil)
	for name, v := range withoutClosing(from.Values) {
		s := topicconfig.Find(name)
		if s == nil || s.Unstored || slices.Contains(metadata.OwnSettings, name) {
			continue
		}
		value, err := s.Normalize(v.Value)
		if err != nil {
			continue // Chronik does not know the value
		}
		if v.Own || !slices.Contains(onlyOwn, name) && o.settings(map[string]string{name: value}) != usual {
			all[name] = value
		}
	}
	return all
}

// sample reads the first batch of each topic as a mirrored topic would. It returns the errors by topic.
func (s *survey) sample(ctx context.Context, topics []*source.Topic) map[string]error {
	byAddr := map[string][]source.Ask{}
	for _, t := range topics {
		l := t.Leaders[0]
		byAddr[l.Addr] = append(byAddr[l.Addr], source.Ask{Key: source.Key{Topic: t.Name}, ID: t.ID, Epoch: l.Epoch})
	}
	all := map[string]error{}
	for _, errs := range task.Map(slices.Collect(maps.Keys(byAddr)), func(addr string) map[string]error {
		return sampleAt(ctx, s.src, addr, byAddr[addr])
	}) {
		maps.Copy(all, errs)
	}
	for _, err := range all {
		s.noEpochs = s.noEpochs || errors.Is(err, kerr.ClusterAuthorizationFailed)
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
			if forbidden(err) && errs[ask.Topic] == nil {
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

// rehearse applies the planned topics to a copy of the Image, and leaves out those that it refuses. It returns that
// copy.
func (s *survey) rehearse() (*metadata.Image, error) {
	after, created, err := s.img.WithMirror(*s.mirror, s.create, s.opt.ReplicaLimit)
	if err != nil {
		return nil, err
	}
	for _, t := range created {
		if t.Err != nil {
			s.skip(t.Name, "%s", t.Err.Message)
		}
	}
	s.create = slices.DeleteFunc(s.create, func(t metadata.NewTopic) bool { return s.isSkipped(t.Name) })
	return after, nil
}

func (s *survey) isSkipped(topic string) bool {
	return slices.ContainsFunc(s.skipped, func(t api.SkippedTopic) bool { return t.Topic == topic })
}

// partitionsAtOnce is the number of partitions from which a command takes no more topics.
const partitionsAtOnce = 2000

// submit creates the planned topics and partitions. It returns the names of the new topics.
func (s *survey) submit(ctx context.Context) (created []string, err error) {
	avoid := s.opt.Absent(s.img)
	for rest := s.create; len(rest) > 0; {
		n, partitions := 0, 0
		for ; n < min(len(rest), changesAtOnce) && partitions < partitionsAtOnce; n++ {
			partitions += int(rest[n].Partitions)
		}
		res, err := s.opt.Submit(ctx, &metadata.CreateTopics{Topics: rest[:n], Avoid: avoid})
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
		s.opt.Log.Info("mirror has new topics", "mirror", s.mirror.Name, "topics", list(created))
	}
	return created, s.submitGrowth(ctx, avoid)
}

// submitGrowth adds the planned partitions. The next survey repeats those that have failed.
func (s *survey) submitGrowth(ctx context.Context, avoid []ident.NodeID) error {
	if len(s.grow) == 0 {
		return nil
	}
	res, err := s.opt.Submit(ctx, &metadata.CreatePartitions{Topics: s.grow, Avoid: avoid})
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

// list returns the first names, for a message.
func list(names []string) string {
	const shown = 5
	if more := len(names) - shown; more > 0 {
		return fmt.Sprintf("%s and %d more", list(names[:shown]), more)
	}
	return printable(strings.Join(names, ", "))
}

// printable replaces the characters that cannot be printed by question marks.
func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return '?'
		}
		return r
	}, text)
}

// Claims returns those of the missing topics that a mirror may be about to create (rule M21). It creates the ones that
// a source has.
func (m *Mirrors) Claims(ctx context.Context, topics []string) (claimed []string) {
	img := m.opt.Metadata.Image()
	for _, mirror := range img.Mirrors() {
		selected := slices.DeleteFunc(slices.Clone(topics), func(name string) bool { return !mirror.Selects(name) })
		l := m.link(mirror.Name)
		if len(selected) == 0 || l == nil {
			claimed = append(claimed, selected...)
			continue
		}
		layout, err := l.src.Layout(ctx, selected)
		if err != nil {
			// After the last cutover, the old cluster may be switched off.
			if all := img.MirroredTopics(mirror.Name); len(all) == 0 || slices.ContainsFunc(all, isLive) {
				claimed = append(claimed, selected...)
			}
			continue
		}
		maps.DeleteFunc(layout.Topics, func(_ string, t *source.Topic) bool {
			return errors.Is(t.Err, kerr.UnknownTopicOrPartition) || forbidden(t.Err)
		})
		claimed = slices.AppendSeq(claimed, maps.Keys(layout.Topics))
		s := &survey{opt: &m.opt, src: l.src, mirror: mirror, img: img}
		if s.look(ctx, layout) == nil {
			_, _ = s.submit(ctx) // the manager repeats it
		}
	}
	return claimed
}

func isLive(t *metadata.Topic) bool { return t.Mirroring.Live() }
