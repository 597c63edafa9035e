package erasure

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
	"chronik/internal/security/audit"
)

const (
	// maxReference bounds the text with which a user names an erasure.
	maxReference = 200
	// schemasTopic has the state of the schema registry.
	schemasTopic = "_schemas"
)

// Erase starts an erasure for a client, or counts its records. Consumers no longer get the records once the nodes have
// the new metadata.
func (s *Service) Erase(ctx context.Context, c *acl.Client, req api.EraseRequest) (api.Erasure, error) {
	if err := checkRequest(&req); err != nil {
		return api.Erasure{}, err
	}
	reading, cancel := context.WithTimeout(ctx, submitTimeout)
	defer cancel()
	if err := s.opt.ReadMetadata(reading); err != nil {
		return api.Erasure{}, api.Errorf(api.ErrUnavailable, "nothing was erased: the metadata cannot be read: %v", err)
	}
	img := s.opt.Metadata.Image()
	e, err := s.plan(img, c, &req)
	if err == nil {
		err = s.askEnds(ctx, img, e, &req)
	}
	if err != nil {
		return api.Erasure{}, err
	}
	if req.DryRun {
		return s.count(ctx, img, c, e, req.Keys)
	}

	cmd, err := metadata.NewForClient(img.Storable(c.Principal()), c.Addr, &metadata.StartErasure{Erasure: e})
	if err == nil {
		_, err = s.submit(ctx, cmd)
	}
	if errors.Is(err, metadata.ErrTooMany) || errors.Is(err, metadata.ErrInvalidRequest) {
		err = api.Mark(err, api.ErrRefused)
	}
	if err != nil {
		return api.Erasure{}, err
	}
	s.opt.Audit.Changed(c, audit.Change{
		Operation: "EraseRecords", Resource: audit.Topic, Name: strings.Join(topicsOf(e), ","),
		Text: fmt.Sprintf("erasure %s with the reference %q has begun: %s", e.ID, e.Reference, describe(e)),
	})
	return s.receipt(ctx, c, e.ID)
}

func describe(e *metadata.Erasure) string {
	if e.Record != nil {
		return fmt.Sprintf("offset %d of partition %d", e.Record.Offset, e.Topics[0].Partitions[0].Partition)
	}
	return fmt.Sprintf("%d keys", len(e.Keys)/metadata.FingerprintBytes)
}

func checkRequest(req *api.EraseRequest) error {
	refuse := func(format string, args ...any) error { return api.Errorf(api.ErrInput, format, args...) }
	isRecord := req.Partition >= 0 || req.Offset >= 0
	switch {
	case len(req.Topics) == 0:
		return refuse("no topic is named")
	case isRecord && (req.Partition < 0 || req.Offset < 0 || len(req.Topics) > 1 || len(req.Keys) > 0):
		return refuse("one record needs one topic, a partition and an offset, and no keys")
	case !isRecord && len(req.Keys) == 0:
		return refuse("neither keys nor a record are named")
	case len(req.Keys) > api.MaxErasedKeys:
		return hint.With(refuse("%d keys are named, and one erasure takes %d", len(req.Keys), api.MaxErasedKeys),
			"divide them among several erasures")
	case slices.ContainsFunc(req.Keys, func(key []byte) bool { return len(key) == 0 }):
		return hint.With(refuse("a key is empty"), "erase a record without a key by its partition and offset")
	case len(req.Reference) > maxReference || !utf8.ValidString(req.Reference) ||
		strings.ContainsFunc(req.Reference, unicode.IsControl):
		return refuse("the reference must be one line of text with at most %d bytes", maxReference)
	case slices.ContainsFunc(req.Keys, func(key []byte) bool { return string(key) == req.Reference }):
		return hint.With(refuse("the reference is one of the keys, and it would be stored and logged"),
			"use the number of the request instead")
	}
	return nil
}

// plan returns the erasure for a request, without the ends of its partitions.
func (s *Service) plan(img *metadata.Image, c *acl.Client, req *api.EraseRequest) (*metadata.Erasure, error) {
	e := (&metadata.Erasure{
		At: s.opt.Wall().UnixMilli(), Principal: c.Principal().Name, Reference: req.Reference, Secret: secretOf(img),
	}).Renewed()
	for _, name := range req.Topics {
		t, err := s.erasable(img, c, name, req)
		if err != nil {
			return nil, err
		}
		addTopic(e, t, req.Partition, false)
	}
	switch {
	case !s.opt.Features.Supports(feature.Erasure):
		return nil, hint.With(api.Errorf(api.ErrRefused, "this feature needs a finalized upgrade"),
			"'chronik cluster upgrade status' shows the next step")
	case !req.DryRun && s.opt.Gate.Err() != nil:
		return nil, api.Mark(s.opt.Gate.Err(), api.ErrRefused)
	}

	s.addRelatives(img, c, e, req.Partition)
	for _, t := range e.Topics {
		if len(req.TopicIDs) > 0 && t.Name != "" && !slices.Contains(req.TopicIDs, t.ID.String()) {
			return nil, api.Errorf(api.ErrRefused, "nothing was erased: topic %s was created after the dry run", t.Name)
		}
	}
	for t := range img.Topics() {
		if s.opt.Settings(img, t).DeadLetters {
			addTopic(e, t, -1, true)
		}
	}
	seen := map[[metadata.FingerprintBytes]byte]bool{}
	for _, key := range req.Keys {
		if sum := metadata.Fingerprint(e.Secret, key); !seen[sum] {
			seen[sum], e.Keys = true, append(e.Keys, sum[:]...)
		}
	}
	return e, nil
}

// secretOf returns the secret for a new erasure. With the same one for all, a search hashes each key only once.
func secretOf(img *metadata.Image) []byte {
	for _, e := range slices.Backward(img.Erasures.All()) {
		if e.Origin == "" {
			return e.Secret
		}
	}
	return metadata.NewSecret()[:metadata.FingerprintBytes]
}

// erasable returns a topic of a request, or the reason for its refusal.
func (s *Service) erasable(
	img *metadata.Image, c *acl.Client, name string, req *api.EraseRequest,
) (*metadata.Topic, error) {
	t := img.Topic(name)
	switch {
	case !s.opt.Rights.May(c, acl.Read, acl.Topic, name) || !s.opt.Rights.May(c, acl.Delete, acl.Topic, name):
		return nil, api.Errorf(api.ErrForbidden, "%s needs both Delete and Read on topic %s", c.Principal(), name)
	case name == schemasTopic || name == metadata.OffsetsTopic || name == metadata.TxnTopic || (t != nil && t.Internal):
		return nil, api.Errorf(api.ErrRefused, "%s is an internal topic", name)
	case t == nil:
		return nil, hint.With(api.Errorf(api.ErrNotFound, "topic %s does not exist, so nothing was erased", name),
			"'chronik topic list' shows the topics")
	case int(req.Partition) >= len(t.Partitions):
		return nil, api.Errorf(api.ErrNotFound, "topic %s has no partition %d", name, req.Partition)
	case req.Offset >= 0 && s.opt.Settings(img, t).Compact:
		return nil, hint.With(api.Errorf(api.ErrRefused,
			"topic %s is compacted, so an older value of the key could take the place of this record", name), "erase its key")
	}
	return t, nil
}

// addTopic adds one partition of a topic, or with -1 all. It does nothing if the erasure has the topic.
func addTopic(e *metadata.Erasure, t *metadata.Topic, partition int32, deadLetters bool) {
	if e.Topic(t.ID) != nil {
		return
	}
	own := metadata.ErasedTopic{ID: t.ID, Name: t.Name, DeadLetters: deadLetters}
	for _, p := range t.Partitions {
		if partition < 0 || p.Partition == partition {
			own.Partitions = append(own.Partitions, metadata.ErasedPartition{Partition: p.Partition, RaftGroup: p.RaftGroup})
		}
	}
	e.Topics = append(e.Topics, own)
}

// addRelatives adds the clones of an erasure's topics, and the deleted topics from which these were restored.
func (s *Service) addRelatives(img *metadata.Image, c *acl.Client, e *metadata.Erasure, partition int32) {
	clones := map[metadata.TopicID][]*metadata.Topic{}
	for t := range img.Topics() {
		clones[t.Source] = append(clones[t.Source], t)
	}
	for k := 0; k < len(e.Topics); k++ { // it grows
		if t := img.TopicByID(e.Topics[k].ID); t != nil && !t.Source.IsZero() && img.TopicByID(t.Source) == nil &&
			e.Topic(t.Source) == nil {
			// It may be restored again. All its epochs are below the first one of its copy (rule K2).
			deleted := metadata.ErasedTopic{ID: t.Source, Partitions: slices.Clone(e.Topics[k].Partitions)}
			for i := range deleted.Partitions {
				p := &deleted.Partitions[i]
				p.RaftGroup, p.End, p.Epoch = 0, math.MaxInt64, int32(t.Partitions[0].FirstTerm)-1
			}
			e.Topics = append(e.Topics, deleted)
		}

		for _, t := range clones[e.Topics[k].ID] {
			if s.opt.Rights.Sees(c, acl.Read, acl.Topic, t.Name) && s.opt.Rights.Sees(c, acl.Delete, acl.Topic, t.Name) {
				addTopic(e, t, partition, false)
			} else {
				e.LeftOut = append(e.LeftOut, t.Name)
			}
		}
	}
}

// topicsOf returns the names of an erasure's topics, without the dead-letter topics.
func topicsOf(e *metadata.Erasure) (names []string) {
	for _, t := range e.Topics {
		if !t.DeadLetters && t.Name != "" && !t.ID.IsZero() && !slices.Contains(names, t.Name) {
			names = append(names, t.Name)
		}
	}
	return names
}
