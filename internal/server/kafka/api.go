package kafka

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/kafkaext"
	"chronik/internal/security/acl"
	"chronik/internal/server/wire"
)

// apis are the served APIs in order of key. ApiVersions returns them.
var apis []api

// byKey has the apis by key.
var byKey [kafkaext.MaxKey + 1]*api

// init fills the tables: a literal would refer to itself through ApiVersions.
//
// Each row has the handler, the newest version and the permissions that a client needs. The type of the handler's
// request gives the key and the name.
func init() {
	apis = withRights([]api{
		prepared(authorizeProduce, produceRecords, 13, needs{topic: acl.Write, txn: acl.Write}),
		answerWithState(fetchRecords, 18, needs{topic: acl.Read}),
		answer(listOffsets, 11, needs{topic: acl.Describe}),
		answerWithState(clusterMetadata, 13, needs{topic: acl.Describe}),
		later(offsetCommit, 10, needs{group: acl.Read, topic: acl.Read}),
		answer(offsetFetch, 10, needs{group: acl.Describe, topic: acl.Describe}),
		answerWithState(findCoordinator, 6, needs{group: acl.Describe, txn: acl.Describe}),
		later(joinGroup, 9, needs{group: acl.Read}),
		later(heartbeat, 4, needs{group: acl.Read}),
		later(leaveGroup, 5, needs{group: acl.Read}),
		later(syncGroup, 5, needs{group: acl.Read}),
		answer(describeGroups, 6, needs{group: acl.Describe}),
		answer(listGroups, 5, needs{group: acl.Describe, cluster: acl.Describe}),
		answerWithState(saslHandshake, 1, needs{nothing: true}),
		answerWithState(apiVersions, 5, needs{nothing: true}),
		answer(createTopics, 7, needs{topic: acl.Create, cluster: acl.Create}),
		answer(deleteTopics, 6, needs{topic: acl.Delete, cluster: acl.Delete}),
		answer(deleteRecords, 2, needs{topic: acl.Delete}),
		prepared(initIdempotent, initProducerID, 5, needs{txn: acl.Write, cluster: acl.IdempotentWrite}),
		answer(offsetForLeaderEpoch, 4, needs{topic: acl.Describe}),
		later(addPartitionsToTxn, 5, needs{txn: acl.Write, topic: acl.Write, cluster: acl.ClusterAction}),
		later(addOffsetsToTxn, 4, needs{txn: acl.Write, group: acl.Read}),
		later(endTxn, 5, needs{txn: acl.Write}),
		answer(writeTxnMarkers, 2, needs{cluster: acl.Alter}),
		later(txnOffsetCommit, 5, needs{txn: acl.Write, group: acl.Read, topic: acl.Read}),
		answer(describeACLs, 3, needs{cluster: acl.Describe}),
		answer(createACLs, 3, needs{cluster: acl.Alter}),
		answer(deleteACLs, 3, needs{cluster: acl.Alter}),
		answer(describeConfigs, 4, onEach(acl.DescribeConfigs)),
		answer(alterConfigs, 2, onEach(acl.AlterConfigs)),
		answer(alterReplicaLogDirs, 2, needs{cluster: acl.Alter}),
		answer(describeLogDirs, 5, needs{cluster: acl.Describe}),
		answerWithState(saslAuthenticate, 2, needs{nothing: true}),
		answer(createPartitions, 3, needs{topic: acl.Alter}),
		later(deleteGroups, 3, needs{group: acl.Delete}),
		answer(electLeaders, 2, needs{cluster: acl.Alter}),
		answer(incrementalAlterConfigs, 1, onEach(acl.AlterConfigs)),
		answer(alterPartitionReassignments, 1, needs{cluster: acl.Alter}),
		answer(listPartitionReassignments, 0, needs{cluster: acl.Describe}),
		later(offsetDelete, 0, needs{group: acl.Delete, topic: acl.Read}),
		answer(describeClientQuotas, 1, needs{cluster: acl.DescribeConfigs}),
		answer(alterClientQuotas, 1, needs{cluster: acl.AlterConfigs}),
		answer(describeUserSCRAMCredentials, 0, needs{cluster: acl.Describe}),
		answer(alterUserSCRAMCredentials, 0, needs{cluster: acl.Alter}),
		answer(describeQuorum, 2, needs{cluster: acl.Describe}),
		answerWithState(describeCluster, 2, needs{nothing: true}),
		answer(describeProducers, 0, needs{topic: acl.Read}),
		answer(unregisterBroker, 0, needs{cluster: acl.Alter}),
		answer(describeTransactions, 0, needs{txn: acl.Describe, topic: acl.Describe}),
		answer(listTransactions, 2, needs{txn: acl.Describe}),
		later(consumerGroupHeartbeat, 1, needs{group: acl.Read, topic: acl.Describe}),
		answer(consumerGroupDescribe, 1, needs{group: acl.Describe, topic: acl.Describe}),
		answer(listConfigResources, 1, needs{cluster: acl.DescribeConfigs, topic: acl.Describe}),
		answer(describeTopicPartitions, 0, needs{topic: acl.Describe}),
		later(shareGroupHeartbeat, 1, needs{group: acl.Read, topic: acl.Describe}),
		answer(shareGroupDescribe, 1, needs{group: acl.Describe, topic: acl.Describe}),
		later(shareFetch, 2, needs{group: acl.Read, topic: acl.Read}),
		later(shareAcknowledge, 2, needs{group: acl.Read, topic: acl.Read}),
		later(streamsGroupHeartbeat, 1, needs{group: acl.Read, topic: acl.Describe}),
		answer(streamsGroupDescribe, 1, needs{group: acl.Describe, topic: acl.Describe}),
		answer(describeShareGroupOffsets, 1, needs{group: acl.Describe, topic: acl.Describe}),
		answer(alterShareGroupOffsets, 0, needs{group: acl.Read, topic: acl.Read, administrative: true}),
		answer(deleteShareGroupOffsets, 0, needs{group: acl.Delete, topic: acl.Read}),
		answer(streamsGroupTopologyDescriptionUpdate, 0, needs{group: acl.Read}),
		answer(describeRedriveState, 0, needs{group: acl.Describe, topic: acl.Describe}),
		answer(redriveDeadLetters, 0, needs{group: acl.Read, topic: acl.Read}),
		answer(copyRedriveState, 0, needs{group: acl.Read, topic: acl.Read}),
		answer(checkDeletion, 0, needs{group: acl.Delete, topic: acl.Delete}),
		answer(describeErasures, 0, needs{topic: acl.Read}),
	})
	for i := range apis {
		apis[i].slot = i
		byKey[apis[i].key] = &apis[i]
	}
}

// withRights returns the APIs that have an entry for the permissions of clients. The others are not served.
func withRights(all []api) []api {
	return slices.DeleteFunc(all, func(a api) bool { return a.needs == needs{} })
}

// api is one API that is served.
type api struct {
	key    kmsg.Key
	name   string // in logs and metrics
	newest int16  // version; the oldest is 0
	needs  needs
	serve  func(h *Handler, ctx context.Context, conn *connState, r *wire.Request, reply replyFunc)
	slot   int // position in apis
}

// replyFunc takes the response to a request; nil if there is none.
type replyFunc = func(kmsg.Response)

// The four functions below make the rows. A function gets either the connection's state or the reply, never both. So
// the code that answers later, on another goroutine, cannot reach state that has no lock.

// answer returns the row of a handler that returns its response.
func answer[T part, R kmsg.Request](
	handle func(t T, ctx context.Context, r *wire.Request, req R) kmsg.Response, newest int16, n needs,
) api {
	return row(newest, n, func(t T, ctx context.Context, _ *connState, r *wire.Request, req R, reply replyFunc) {
		reply(handle(t, ctx, r, req))
	})
}

// answerWithState is answer for a handler that needs the connection's state.
func answerWithState[T part, R kmsg.Request](
	handle func(t T, ctx context.Context, conn *connState, r *wire.Request, req R) kmsg.Response, newest int16, n needs,
) api {
	return row(newest, n, func(t T, ctx context.Context, conn *connState, r *wire.Request, req R, reply replyFunc) {
		reply(handle(t, ctx, conn, r, req))
	})
}

// later returns the row of a handler that may answer after it has returned.
func later[T part, R kmsg.Request](
	handle func(t T, ctx context.Context, r *wire.Request, req R, reply replyFunc), newest int16, n needs,
) api {
	return row(newest, n, func(t T, ctx context.Context, _ *connState, r *wire.Request, req R, reply replyFunc) {
		handle(t, ctx, r, req, reply)
	})
}

// prepared is later for an API that needs the connection's state. prepare uses it, and handle gets the result.
func prepared[T part, R kmsg.Request, P any](
	prepare func(t T, ctx context.Context, conn *connState, r *wire.Request, req R) P,
	handle func(t T, ctx context.Context, r *wire.Request, req R, p P, reply replyFunc), newest int16, n needs,
) api {
	return row(newest, n, func(t T, ctx context.Context, conn *connState, r *wire.Request, req R, reply replyFunc) {
		handle(t, ctx, r, req, prepare(t, ctx, conn, r, req), reply)
	})
}

func row[T part, R kmsg.Request](
	newest int16, n needs, handle func(t T, ctx context.Context, conn *connState, r *wire.Request, req R, reply replyFunc),
) api {
	var t T
	var req R
	serve := func(h *Handler, ctx context.Context, conn *connState, r *wire.Request, reply replyFunc) {
		handle(t.in(h).(T), ctx, conn, r, r.Body.(R), reply)
	}
	key := kmsg.Key(req.Key())
	name := kafkaSpelling.Replace(kafkaext.NameForKey(req.Key()))
	return api{key: key, name: name, newest: newest, needs: n, serve: serve}
}

// lookup returns an api; nil for a key that is not served.
func lookup(key kmsg.Key) *api {
	if key < 0 || int(key) >= len(byKey) {
		return nil
	}
	return byKey[key]
}

// kafkaSpelling turns the names of package kmsg into those of Kafka.
var kafkaSpelling = strings.NewReplacer("ACL", "Acl", "ID", "Id", "ISR", "Isr", "SASL", "Sasl", "SCRAM", "Scram",
	"AlterPartitionAssignments", "AlterPartitionReassignments")

// apiName is a key's name in logs and metrics.
func apiName(key int16) string {
	if a := lookup(kmsg.Key(key)); a != nil {
		return a.name
	}
	return strconv.Itoa(int(key))
}
