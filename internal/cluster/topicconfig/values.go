package topicconfig

import (
	"slices"
	"strconv"
)

// Values are the settings that Chronik acts on, parsed.
type Values struct {
	// Compact and Delete are the members of cleanup.policy.
	Compact, Delete   bool
	MaxMessageBytes   int
	LogAppendTime     bool // else the producer's time counts
	TimestampBeforeMs int64
	TimestampAfterMs  int64
	MinInsyncReplicas int
	RetentionBytes    int64 // -1 = no limit
	RetentionMs       int64 // -1 = no limit
	SegmentBytes      int64
	SegmentMs         int64

	// MinDirtyRatio is min.cleanable.dirty.ratio.
	MinDirtyRatio      float64
	DeleteRetentionMs  int64
	MinCompactionLagMs int64
	MaxCompactionLagMs int64 // math.MaxInt64 = no limit
	// Compression is compression.type: "producer", "uncompressed" or the name of a codec.
	Compression string
	// RemoteStorage is remote.storage.enable.
	RemoteStorage bool
	// DeadLetters is errors.deadletterqueue.group.enable.
	DeadLetters bool
	// ProducerExpirationMs is producer.id.expiration.ms.
	ProducerExpirationMs int64
	// DeliverAt is share.deliver.at.enable.
	DeliverAt  bool
	Validation Validation

	timestampDifferenceMs int64
	localRetentionMs      int64
	localRetentionBytes   int64
}

var defaults = func() Values {
	var v Values
	for i := range Table {
		v.set(Table[i].Name, Table[i].Default)
	}
	v.set(ProducerExpiration, FindBroker(ProducerExpiration).Default)
	return v
}()

// Effective returns the values that hold for a topic: the topic's own settings, else those of the
// whole cluster, else the node's, else the defaults. cluster has Kafka's names for brokers, node has
// those of the topic settings.
func Effective(node, cluster, topic map[string]string) Values {
	v := defaults
	for name, value := range node {
		v.set(name, value)
	}
	for name, value := range cluster {
		if s := FindBroker(name); s != nil {
			v.set(s.Name, value)
		}
	}
	for name, value := range topic {
		v.set(name, value)
	}
	v.TimestampBeforeMs = min(v.TimestampBeforeMs, v.timestampDifferenceMs)
	v.TimestampAfterMs = min(v.TimestampAfterMs, v.timestampDifferenceMs)
	return v
}

func (v *Values) set(name, value string) {
	switch name {
	case "cleanup.policy":
		policy := Members(value)
		v.Compact, v.Delete = slices.Contains(policy, "compact"), slices.Contains(policy, "delete")
	case "compression.type":
		v.Compression = value
	case "delete.retention.ms":
		setNumber(value, &v.DeleteRetentionMs)
	case DeadLetters:
		v.DeadLetters = value == "true"
	case LocalRetentionBytes:
		setNumber(value, &v.localRetentionBytes)
	case LocalRetentionMs:
		setNumber(value, &v.localRetentionMs)
	case "max.compaction.lag.ms":
		setNumber(value, &v.MaxCompactionLagMs)
	case "max.message.bytes":
		setNumber(value, &v.MaxMessageBytes)
		v.MaxMessageBytes = min(v.MaxMessageBytes, MaxMessageBytes)
	case "message.timestamp.type":
		v.LogAppendTime = value == "LogAppendTime"
	case "message.timestamp.before.max.ms":
		setNumber(value, &v.TimestampBeforeMs)
	case "message.timestamp.after.max.ms":
		setNumber(value, &v.TimestampAfterMs)
	case "message.timestamp.difference.max.ms":
		setNumber(value, &v.timestampDifferenceMs)
	case "min.cleanable.dirty.ratio":
		if f, err := strconv.ParseFloat(value, 64); err == nil {
			v.MinDirtyRatio = f
		}
	case "min.compaction.lag.ms":
		setNumber(value, &v.MinCompactionLagMs)
	case "min.insync.replicas":
		setNumber(value, &v.MinInsyncReplicas)
	case ProducerExpiration:
		setNumber(value, &v.ProducerExpirationMs)
	case RemoteStorage:
		v.RemoteStorage = value == "true"
	case "retention.bytes":
		setNumber(value, &v.RetentionBytes)
	case "retention.ms":
		setNumber(value, &v.RetentionMs)
	case "segment.bytes":
		setNumber(value, &v.SegmentBytes)
	case "segment.ms":
		setNumber(value, &v.SegmentMs)
	case DeliverAt:
		v.DeliverAt = value == "true"
	default:
		v.Validation.set(name, value)
	}
}

// setNumber leaves to as it is if the value is no number: CheckStored does not accept such a value.
func setNumber[T int | int64](value string, to *T) {
	if n, err := strconv.ParseInt(value, 10, 64); err == nil {
		*to = T(n)
	}
}
