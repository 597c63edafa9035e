//go:build long

package peers

// difference is a group of questions that Chronik answers in another way than Kafka. Empty words match all.
type difference struct {
	question
	kafka, chronik string
	reason         string
}

var differences = []difference{
	{
		question{state: "open", request: "init", epoch: "newer epoch"},
		"done, epoch +2", "PRODUCER_FENCED",
		"no coordinator gave this epoch to a client",
	},
	{
		question{state: "timed out", request: "abort", epoch: "newer epoch"},
		"done", "INVALID_TXN_STATE",
		"no client has the epoch that follows a timeout before it asks for it, and then it has no transaction to abort",
	},
	{
		question{client: "4", state: "committed", request: "abort", epoch: "older epoch"},
		"INVALID_TXN_STATE", "PRODUCER_FENCED",
		"Kafka's answer stops a thread of Kafka Streams; this one lets it begin again",
	},
	{
		question{client: "4", state: "aborted", request: "commit", epoch: "older epoch"},
		"INVALID_TXN_STATE", "PRODUCER_FENCED",
		"as above",
	},
	{
		question{client: "4", state: "timed out", request: "commit", epoch: "right epoch"},
		"INVALID_TXN_STATE", "PRODUCER_FENCED",
		"as above",
	},
}

func (d difference) matches(q question, kafka, chronik string) bool {
	for _, word := range []struct{ want, got string }{
		{d.client, q.client}, {d.state, q.state}, {d.request, q.request}, {d.epoch, q.epoch},
	} {
		if word.want != "" && word.want != word.got {
			return false
		}
	}
	return d.kafka == kafka && d.chronik == chronik
}

// storyDifferences are the steps of stories that Chronik answers in another way than Kafka.
var storyDifferences = map[string]struct{ chronik, reason string }{
	"malformed, heartbeat in an unknown group": {
		"UNKNOWN_MEMBER_ID", "consumers join again after it; after Kafka's answer they end (rule C11)",
	},
	"malformed, leave of an unknown group":   {"UNKNOWN_MEMBER_ID", "as above"},
	"sharers, heartbeat in an unknown group": {"UNKNOWN_MEMBER_ID", "as above"},
	"sharers, leave of an unknown group":     {"UNKNOWN_MEMBER_ID", "as above"},
	"malformed, epoch -2 without an instance id": {
		"UNKNOWN_MEMBER_ID", "a static member of franz-go leaves in this way, so the member id decides",
	},
	"rebalance, previous epoch without a list": {
		"done", "librdkafka gives up an answer after one interval of heartbeats, and these are short",
	},
	"kinds, ShareFetch": {"done partition GROUP_ID_NOT_FOUND", "the client learns the reason"},
	"limits, up to the limit of locks": {
		"95 records", "with record_limit, share.partition.max.record.locks is not rounded up to the end of a batch",
	},
	"limits, unknown mode": {"INVALID_REQUEST", "the client learns the reason"},
	"acks, at the end": {
		"done [{acks-0 done, start 6, lag 0}]", "Kafka shows a start offset without the last acknowledgement",
	},
	"progress, the lag is without finished records": {"done [{progress-0 done, start 2, lag 2}]", "as above"},
}
