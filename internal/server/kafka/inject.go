package kafka

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	baseapi "chronik/internal/base/api"
	"chronik/internal/server/wire"
)

// A test can make requests to a node of 'chronik dev' fail. Such a request takes the way of one without permissions.
// So it has no effect, and its handler knows where each version of the response has the errors.

// InjectFunc returns the error with which a request of this API fails, or nil. Each error is for one request. It is
// called from many goroutines.
type InjectFunc func(api string) *kerr.Error

// injectable are the APIs of applications whose responses report a refusal. Lists only leave out what is refused.
var injectable = []kmsg.Key{
	kmsg.Produce, kmsg.Fetch, kmsg.ListOffsets, kmsg.Metadata, kmsg.OffsetForLeaderEpoch,

	kmsg.FindCoordinator, kmsg.OffsetCommit, kmsg.OffsetFetch, kmsg.JoinGroup, kmsg.SyncGroup, kmsg.Heartbeat,
	kmsg.LeaveGroup, kmsg.ConsumerGroupHeartbeat, kmsg.StreamsGroupHeartbeat,
	kmsg.ShareGroupHeartbeat, kmsg.ShareFetch, kmsg.ShareAcknowledge,

	kmsg.InitProducerID, kmsg.AddPartitionsToTxn, kmsg.AddOffsetsToTxn, kmsg.TxnOffsetCommit, kmsg.EndTxn,

	kmsg.CreateTopics, kmsg.DeleteTopics, kmsg.CreatePartitions, kmsg.DeleteRecords, kmsg.DescribeConfigs,
	kmsg.AlterConfigs, kmsg.IncrementalAlterConfigs, kmsg.DescribeGroups, kmsg.ConsumerGroupDescribe,
	kmsg.DeleteGroups, kmsg.OffsetDelete,
}

// InjectableAPIs returns Kafka's names of the APIs for which an InjectFunc is called.
func InjectableAPIs() (names []string) {
	for _, key := range injectable {
		names = append(names, lookup(key).name)
	}
	return names
}

// injectError makes the request fail, if the InjectFunc has an error for it.
func (h *Handler) injectError(a *api, r *wire.Request) {
	if !slices.Contains(injectable, a.key) || isOwnClient(r) || !hasPlaceForError(r.Body) {
		return
	}
	code := h.inject(a.name)
	if code == nil {
		return
	}
	h.log.Warn("error injected by 'chronik dev'", "api", a.name, "err", code.Message)
	r.Refusal = failf(code, "the error was injected by 'chronik dev fail-next'")

	// Produce must find its partitions, which keep the later batches of a new producer from overtaking a refused one.
	if a.key != kmsg.Produce {
		refused := *r.Client()
		refused.Unconfirmed = true
		r.SetClient(&refused)
	}
}

// isOwnClient reports whether a request comes from a command of Chronik or from a node. A redrive has the client id of
// the command or the console that has started it. An application may well have the id "chronik-test".
func isOwnClient(r *wire.Request) bool {
	own := []string{commandLineID, baseapi.ProbeClientID, consoleID, "chronik-demo"}
	return slices.Contains(own, r.ClientID) || strings.HasPrefix(r.ClientID, "chronik-mirror-")
}

// hasPlaceForError is false for the usual requests that name no resource. They would use up an error unnoticed.
func hasPlaceForError(req kmsg.Request) bool {
	switch req := req.(type) {
	case *kmsg.MetadataRequest:
		return len(req.Topics) > 0
	case *kmsg.FetchRequest: // one that continues a session has its partitions, unless it may be removing the last ones
		return len(req.Topics) > 0 || (req.SessionEpoch > 0 && len(req.ForgottenTopics) == 0)
	}
	return true
}
