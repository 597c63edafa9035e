package apply

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/cli/ui"
	"chronik/internal/client/operate"
	"chronik/internal/client/records"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/schema/registry"
	"chronik/internal/schema/schemaclient"
)

// limits are what the records of a topic must fit. 0 partitions mean the cluster's default.
type limits struct {
	partitions int
	topicconfig.Values
}

// planRecords loads the sample records into the topics that have never had any.
func (p *plan) planRecords(ctx context.Context) error {
	var skipped []string
	var b batch[*topic]
	for _, t := range p.file.topics {
		if _, known := p.values[t.Name]; !t.hasRecords || !known {
			continue
		}
		skip, err := p.producer == nil, error(nil)
		if _, exists := p.present[t.Name]; exists && !skip {
			skip, err = p.cluster.WasWritten(ctx, t.Name)
		}
		if err == nil && !skip {
			err = p.checkRecords(ctx, t)
		}
		switch {
		case err != nil:
			return fmt.Errorf("topic %s: %w", t.Name, err)
		case skip:
			skipped = append(skipped, t.Name)
		case len(t.records) > 0:
			b.add(&change{Action: actionCreate, Kind: "records", Name: t.Name, line: t.line}, t, 0)
		}
	}
	if len(skipped) > 0 {
		p.note("the sample records of %s are skipped: %s", ui.SomeOf(skipped), ui.Either(p.producer == nil,
			"only 'chronik dev --apply' loads them", "they are loaded only into a topic that has never had records"))
	}
	p.steps = append(p.steps, b.steps(p.produce)...)
	return nil
}

// checkRecords adds an error for the first record that the topic or its consumers would not accept.
func (p *plan) checkRecords(ctx context.Context, t *topic) error {
	client, err := p.registryFor(ctx, t)
	if err != nil {
		return err
	}
	encoder := schemaclient.NewEncoder(plannedSchemas{newFinder(p.file, client)})
	warned := false
	for _, s := range t.records {
		record, warnings, err := t.encoded(ctx, s, encoder)
		if len(warnings) > 0 && !warned {
			p.note("a sample record of %s: %s", t.Name, strings.Join(warnings, "; "))
			warned = true
		}
		problem := ""
		switch {
		case errors.Is(err, api.ErrInput), errors.Is(err, api.ErrConflict):
			problem = fmt.Sprintf("%v; with 'plain_records: true', the topic takes records without a schema", err)
		case err != nil && len(p.inputErrors.list) > 0: // one of them is about the schema
			return nil
		case err != nil:
			return err
		default:
			problem = p.values[t.Name].refuses(record, t.Name)
		}
		if problem != "" {
			p.inputErrors.add(s.line, "%s%s", s.origin, problem)
			break
		}
	}
	return nil
}

// registryFor notes which parts of a topic's records have a schema. If there is one, it returns the registry.
func (p *plan) registryFor(ctx context.Context, t *topic) (*schemaclient.Client, error) {
	t.encode = nil
	for _, part := range []string{"key", "value"} {
		has, err := p.hasSchema(ctx, t.Name+"-"+part)
		if err != nil {
			return nil, err
		}
		if has && !t.plain {
			t.encode = append(t.encode, part)
		}
	}
	if t.encode == nil {
		return nil, nil
	}
	return p.openRegistry()
}

// plannedSchemas finds the last version of the file in place of the newest one of the registry.
type plannedSchemas struct{ *finder }

// ByVersion implements schemaclient.Finder.
func (f plannedSchemas) ByVersion(ctx context.Context, p schemaclient.SubjectVersion) (*schemaclient.Schema, error) {
	s := f.subjects[p.Subject]
	if p.Version != schemaclient.Latest || s == nil || len(s.versions) == 0 {
		return f.finder.ByVersion(ctx, p)
	}
	last := s.versions[len(s.versions)-1]
	if last.number > 0 {
		return f.registry.ByVersion(ctx, schemaclient.SubjectVersion{Subject: p.Subject, Version: last.number})
	}
	planned := last.Schema // It has no id yet, so it only serves the check.
	planned.Subject, planned.Version = p.Subject, 0
	return &planned, nil
}

// ByID implements schemaclient.Finder.
func (f plannedSchemas) ByID(ctx context.Context, id int32, subject string) (*schemaclient.Schema, error) {
	return f.registry.ByID(ctx, id, subject)
}

// ByGUID implements schemaclient.Finder.
func (f plannedSchemas) ByGUID(ctx context.Context, guid string) (*schemaclient.Schema, error) {
	return f.registry.ByGUID(ctx, guid)
}

// encoded returns a copy of a sample record in which each part with a subject has its schema.
func (t *topic) encoded(ctx context.Context, s sample, encoder *schemaclient.Encoder,
) (_ *kgo.Record, warnings []string, _ error) {
	record := *s.Record
	record.Topic = t.Name
	for _, part := range t.encode {
		if !records.LacksSchema(s.Record, part) {
			continue
		}
		b := map[string]*[]byte{"key": &record.Key, "value": &record.Value}[part]
		choice := schemaclient.Choice{Subject: t.Name + "-" + part}
		value, found, err := encoder.Encode(ctx, choice, schemaclient.Edit{Name: part, JSON: *b})
		if err != nil && utf8.Valid(*b) { // YAML writes a string without the quotes of JSON.
			text, its, other := encoder.Encode(ctx, choice, schemaclient.Edit{Name: part, JSON: quoted(string(*b))})
			if (other == nil && !bytes.ContainsAny((*b)[:1], "{[")) || !json.Valid(*b) {
				value, found, err = text, its, other
			}
		}
		if err != nil {
			return nil, nil, err
		}
		*b, warnings = value, append(warnings, found...)
	}
	return &record, warnings, nil
}

// batchOverhead is more than a batch of one record adds to its key, value and headers.
const batchOverhead = 128

// refuses returns what is wrong with a record, or "".
func (l limits) refuses(r *kgo.Record, topic string) string {
	size := batchOverhead + len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		size += len(h.Key) + len(h.Value) + 8
	}
	switch {
	case r.Partition >= int32(max(l.partitions, 1)):
		return fmt.Sprintf("the record is for partition %d, so topic %s needs 'partitions: %d' or more", r.Partition,
			topic, r.Partition+1)
	case r.Key == nil && l.Compact:
		return fmt.Sprintf("topic %s is compacted, so each record needs a key", topic)
	case l.expired(r.Timestamp):
		return fmt.Sprintf("the record is older than the retention of topic %s, which is %s, so it would be deleted "+
			"at once; leave out its timestamp, or give the topic the setting 'retention.ms: -1'", topic,
			withUnit("retention.ms", fmt.Sprint(l.RetentionMs)))
	case size > l.MaxMessageBytes:
		return fmt.Sprintf("the record is too large for max.message.bytes of topic %s", topic)
	}
	return ""
}

// expired reports whether the retention deletes a record with this timestamp. The zero time means now.
func (l limits) expired(at time.Time) bool {
	ages := l.Delete && l.RetentionMs >= 0 && !l.LogAppendTime
	return ages && !at.IsZero() && time.Since(at).Milliseconds() > l.RetentionMs
}

// hasSchema reports whether a subject has a schema in the file or in the registry.
func (p *plan) hasSchema(ctx context.Context, name string) (bool, error) {
	for _, s := range p.file.subjects {
		if s.name == name && len(s.versions) > 0 {
			return true, nil
		}
	}
	if _, used := p.present[registry.Topic]; !used {
		return false, nil
	}
	client, err := p.openRegistry()
	if err != nil {
		return false, err
	}
	versions, err := client.Versions(ctx, name, false)
	return len(versions) > 0, err
}

// produce sends the sample records of topics.
func (p *plan) produce(ctx context.Context, topics []*topic, dryRun bool) (operate.Refusals, error) {
	if dryRun {
		return nil, nil
	}
	client, err := p.producer(kgo.RecordPartitioner(kgo.BasicConsistentPartitioner(partitioner)), kgo.ProducerLinger(0),
		kgo.ProducerBatchMaxBytesFn(func(topic string) int32 {
			return int32(max(p.values[topic].MaxMessageBytes, 512))
		}))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	var records []*kgo.Record
	for _, t := range topics {
		registry, err := p.registryFor(ctx, t)
		if err != nil {
			return nil, err
		}
		encoder := schemaclient.NewEncoder(plannedSchemas{newFinder(p.file, registry)})
		for _, s := range t.records {
			record, _, err := t.encoded(ctx, s, encoder) // the plan has noted the warnings
			if err != nil {
				return nil, fmt.Errorf("topic %s: %w", t.Name, err)
			}
			records = append(records, record)
		}
	}
	refused := operate.Refusals{}
	for _, result := range client.ProduceSync(ctx, records...) {
		if topic := result.Record.Topic; result.Err != nil && refused[topic] == nil {
			refused[topic] = fmt.Errorf("topic %s may have only a part of its sample records: %w", topic, result.Err)
		}
	}
	return refused, nil
}

// partitioner chooses the partition of a key as Java's clients do. Records without a key stay in their order.
func partitioner(topic string) func(*kgo.Record, int) int {
	byKey := kgo.StickyKeyPartitioner(nil).ForTopic(topic)
	return func(r *kgo.Record, partitions int) int {
		if r.Partition >= 0 || r.Key == nil {
			return int(max(r.Partition, 0))
		}
		return byKey.Partition(r, partitions)
	}
}
