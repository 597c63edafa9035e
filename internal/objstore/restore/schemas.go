package restore

import (
	"context"
	"encoding/hex"
	"time"

	"chronik/internal/cluster/metadata"
	"chronik/internal/objstore/layout"
	"chronik/internal/raft/raftgroup/salvage"
	"chronik/internal/schema/registry"
	"chronik/internal/storage/partition"
)

// Clients remember the schema of each id. If the restored registry gave an id to another schema, they would decode its
// records wrongly.

const schemaAdvice = "restart the clients of the schema registry, because they remember ids"

// reserveSchemaIDs keeps the registry from giving the ids that the newest backup has and the restored one lacks.
func (r *restorer) reserveSchemaIDs(
	ctx context.Context, p *metadata.Partition, m *layout.Manifest, l *salvage.Loaded,
) error {
	newest := r.newest[p.RaftGroup]
	if r.recoveryPoint == nil || newest == nil || newest.Index <= m.Index ||
		r.img.TopicByID(p.TopicID).Mirroring.Live() {
		return nil
	}
	ids, err := r.schemaIDs(ctx, m)
	var later registry.UsedIDs
	if err == nil {
		later, err = r.schemaIDs(ctx, newest)
	}
	if isCorruption(err) {
		r.rep.note("ids of later schemas may be given again: %s; %v", schemaAdvice, err)
		return nil
	}
	if err != nil {
		return err
	}
	batch, err := ids.Reserve(later, time.Now())
	if batch == nil {
		return err
	}
	if !ids.Owned(hex.EncodeToString(p.TopicID[:])) {
		r.rep.note("Chronik was not the schema registry at that recovery point, so ids of later schemas will "+
			"be given again: %s", schemaAdvice)
		return nil
	}
	r.rep.note("schemas that were registered after that recovery point are gone; their ids are not given again")
	index, term := l.Point()
	return l.SM.(*partition.StateMachine).AppendOffline(index, term, batch)
}

func (r *restorer) schemaIDs(ctx context.Context, m *layout.Manifest) (registry.UsedIDs, error) {
	ids := registry.NewUsedIDs()
	records, err := ReadRecords(ctx, r.from, m)
	if err != nil {
		return ids, err
	}
	return ids, records.Each(ctx, ids.Add)
}

// noteSchemas warns of the ids that no restored or reserved record has.
func (r *restorer) noteSchemas() {
	p := r.img.TopicPartition(registry.Topic, 0)
	switch {
	case p != nil && r.chosen[p.RaftGroup] != nil && r.newest[p.RaftGroup] != nil:
		r.rep.note("ids of schemas that were registered after %s, the newest backup of %s, will be given again: if "+
			"there are any, %s", layout.RecoveryPointText(r.newest[p.RaftGroup].CreatedAt), p.Topic, schemaAdvice)
	case p != nil || (r.recoveryPoint != nil && r.recoveryPoint.newest.Topic(registry.Topic) != nil):
		r.rep.note("the schema registry starts empty, and gives all ids again: %s", schemaAdvice)
	}
}
