package kafka

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	baseapi "chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
)

// listConfirmWait is how long a list waits for the leader of the metadata. It outlasts most elections.
const listConfirmWait = 2 * time.Second

// listShards is the common part of ListGroups and ListTransactions. list adds the content of a shard to the response,
// or returns NOT_COORDINATOR. tags get the shards that were listed.
//
// A client joins the answers of all brokers, and cannot tell that none has listed a shard. So each broker answers with
// an error while it knows no leader of one. That error is COORDINATOR_LOAD_IN_PROGRESS, because Java's admin client
// gives up a ListTransactions after any other.
func (cs *coordinators) listShards(
	ctx context.Context, of func(*metadata.Image) []*metadata.Partition, tags *kmsg.Tags,
	list func(ident.RaftGroupID) error,
) (failed error) {
	// The first group or transaction creates the shards, and this node may have missed that.
	if len(of(cs.cluster.Image())) == 0 {
		limited, cancel := context.WithTimeout(ctx, listConfirmWait)
		defer cancel()
		if !cs.refreshImage(limited) {
			failed = kerr.CoordinatorLoadInProgress
		}
	}
	shards := of(cs.cluster.Image())

	// librdkafka does not ask again.
	cs.wantLeaders(shards)
	cs.awaitHandOver(ctx, shards)
	cs.awaitElection(ctx, shards)

	img, told := cs.cluster.Image(), baseapi.ListedShards{Total: len(shards)}
	for i, shard := range shards {
		err := list(shard.RaftGroup)
		switch leader, _, known := cs.cluster.Leader(shard.RaftGroup); {
		case err == nil:
			told.Listed = append(told.Listed, i)
		case !errors.Is(err, kerr.NotCoordinator):
			failed = err
		case !known || leader == cs.cluster.Self() || !cs.isLive(img, leader):
			failed = kerr.CoordinatorLoadInProgress
		}
	}

	detail, _ := json.Marshal(told) // it has only numbers
	tags.Set(baseapi.DetailTag, detail)
	return failed
}
