package topicconfig

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// MaxMessageBytes is the largest max.message.bytes that has an effect: the size of the largest batch that fits an
// entry (partition.MaxBatch).
const MaxMessageBytes = 48<<20 - 9

// DeadLetters is the setting that lets share groups write dead-letter records to a topic. Releases before dead-letter
// records refuse it in entries.
const DeadLetters = "errors.deadletterqueue.group.enable"

// Setting is one row of the table.
type Setting struct {
	Name    string
	Type    kmsg.ConfigType
	Default string
	// Broker is Kafka's name of the setting for the whole cluster, which holds where a topic sets
	// nothing; "" if there is none.
	Broker string
	// Doc is the documentation for clients and for the reference.
	Doc string
	// Ignored: the setting is accepted, and has no effect.
	Ignored bool
	// Droppable: the setting is stored only with feature.AllSettings. It has no effect, so it is dropped without that.
	Droppable bool

	// allowed checks a value. It is frozen.
	allowed rule
}

const (
	maxInt   = math.MaxInt32
	maxLong  = math.MaxInt64
	longest  = "9223372036854775807" // maxLong
	noEffect = "Accepted for clients that set it; it has no effect here."
	// unusedByTiers is the documentation of the settings that tune only Kafka's tiered storage.
	unusedByTiers = "Accepted for clients that set it; it has no effect on tiered storage here."
	// needsValidation ends the documentation of Chronik's own settings of schema validation.
	needsValidation = "It has an effect only with " + ValidateValues + " or " + ValidateKeys + "."
)

// Table has all topic settings in order of name.
var Table = []Setting{
	{
		Name: "cleanup.policy", Type: kmsg.ConfigTypeList, Default: "delete", Broker: "log.cleanup.policy",
		allowed: listOf(oneOf("compact", "delete")),
		Doc: "With delete, old segments are removed by retention.ms and retention.bytes. " +
			"With compact, each record must have a key, and older records of the same key are removed. " +
			"With neither, a topic keeps all records and grows without limit.",
	},
	{
		Name: "compression.gzip.level", Type: kmsg.ConfigTypeInt, Default: "-1",
		Broker: "compression.gzip.level", allowed: between(-1, 9), Doc: noEffect, Ignored: true,
	},
	{
		Name: "compression.lz4.level", Type: kmsg.ConfigTypeInt, Default: "9",
		Broker: "compression.lz4.level", allowed: between(1, 17), Doc: noEffect, Ignored: true,
	},
	{
		Name:    "compression.type",
		Type:    kmsg.ConfigTypeString,
		Default: "producer",
		Broker:  "compression.type",
		allowed: oneOf("producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"),
		Doc: "The compression of the stored batches. With producer, each batch keeps the one that its producer " +
			"chose.",
	},
	{
		Name: "compression.zstd.level", Type: kmsg.ConfigTypeInt, Default: "3",
		Broker: "compression.zstd.level", allowed: between(-131072, 22), Doc: noEffect, Ignored: true,
	},
	{
		Name: ValidateKeys, Type: kmsg.ConfigTypeBoolean, Default: "false", allowed: oneOf("true", "false"),
		Doc: "Whether each key that is not null needs the id of a schema that is registered under its subject.",
	},
	{
		Name: KeyStrategy, Type: kmsg.ConfigTypeString, Default: strategies[TopicName], allowed: oneOf(strategies...),
		Doc: "The subject for the validation of keys: TOPIC-key, the full name of the key's type, or TOPIC-NAME.",
	},
	{
		Name: "confluent.schema.validation.context.name", Type: kmsg.ConfigTypeString, Default: "default",
		Droppable: true, allowed: oneOf("default", "."), Ignored: true,
		Doc: "Accepted for clients that set it; it has no effect here: validation always uses the default context.",
	},
	{
		Name: ValidateValues, Type: kmsg.ConfigTypeBoolean, Default: "false", allowed: oneOf("true", "false"),
		Doc: "Whether each value that is not null needs the id of a schema that is registered under its subject.",
	},
	{
		Name: ValueStrategy, Type: kmsg.ConfigTypeString, Default: strategies[TopicName], allowed: oneOf(strategies...),
		Doc: "The subject for the validation of values: TOPIC-value, the full name of the value's type, or TOPIC-NAME.",
	},
	{
		Name:    "delete.retention.ms",
		Type:    kmsg.ConfigTypeLong,
		Default: "86400000",
		Broker:  "log.cleaner.delete.retention.ms",
		allowed: between(0, maxLong),
		Doc: "How long a compacted topic keeps a tombstone: a record without a value, which deletes its key. The " +
			"time begins when all older records of the key are removed.",
	},
	{
		Name: DeadLetters, Type: kmsg.ConfigTypeBoolean, Default: "false", allowed: oneOf("true", "false"),
		Doc: "Whether share groups may write their dead-letter records to the topic.",
	},
	{
		Name: "file.delete.delay.ms", Type: kmsg.ConfigTypeLong, Default: "60000",
		Broker: "log.segment.delete.delay.ms", allowed: between(0, maxLong), Doc: noEffect, Ignored: true,
	},
	{
		Name: "flush.messages", Type: kmsg.ConfigTypeLong, Default: longest,
		Broker: "log.flush.interval.messages", allowed: between(1, maxLong), Doc: noEffect, Ignored: true,
	},
	{
		Name: "flush.ms", Type: kmsg.ConfigTypeLong, Default: longest,
		Broker: "log.flush.interval.ms", allowed: between(0, maxLong), Doc: noEffect, Ignored: true,
	},
	{
		Name: receiveReplicas, Type: kmsg.ConfigTypeList, allowed: listOf(throttledReplica),
		Doc: "The replicas that receive snapshots at most at the " + ReceiveRate + " of their node, each as " +
			"partition:node. * means all.",
	},
	{
		Name: "index.interval.bytes", Type: kmsg.ConfigTypeInt, Default: "4096",
		Broker: "log.index.interval.bytes", allowed: between(0, maxInt), Doc: noEffect, Ignored: true,
	},
	{
		Name: LeaderRacks, Type: kmsg.ConfigTypeList, Broker: LeaderRacks, allowed: rackList,
		Doc: "The racks in which the leaders shall be, the best first. A + joins racks that are equally good: " +
			"a+b,c. Other racks lead only while these cannot. Empty means no preference. Kafka does not have " +
			"this setting.",
	},
	{
		Name: sendReplicas, Type: kmsg.ConfigTypeList, allowed: listOf(throttledReplica),
		Doc: "The replicas that send snapshots at most at the " + SendRate + " of their node, each as " +
			"partition:node. * means all.",
	},
	{
		Name:    LocalRetentionBytes,
		Type:    kmsg.ConfigTypeLong,
		Default: "-2",
		allowed: between(-2, maxLong),
		Doc: "How many bytes a partition of a tiered topic keeps on local disks. -2 means the value of " +
			"retention.bytes, and -1 means no limit.",
	},
	{
		Name:    LocalRetentionMs,
		Type:    kmsg.ConfigTypeLong,
		Default: "-2",
		allowed: between(-2, maxLong),
		Doc: "How long a partition of a tiered topic keeps records on local disks. -2 means the value of " +
			"retention.ms, and -1 means no limit.",
	},
	{
		Name:    "max.compaction.lag.ms",
		Type:    kmsg.ConfigTypeLong,
		Default: longest,
		Broker:  "log.cleaner.max.compaction.lag.ms",
		allowed: between(1, maxLong),
		Doc:     "The time after which a record is compacted at the latest, also if few records are new.",
	},
	{
		Name:      "max.decompressed.message.bytes",
		Type:      kmsg.ConfigTypeInt,
		Default:   "67108864",
		Droppable: true,
		allowed:   between(1, maxInt-8),
		Doc:       "Accepted for clients that set it; it has no effect here: the limit of a batch is always 67108864.",
		Ignored:   true,
	},
	{
		Name:    "max.message.bytes",
		Type:    kmsg.ConfigTypeInt,
		Default: "1048588",
		Broker:  "message.max.bytes",
		allowed: between(0, maxInt),
		Doc: "The largest batch that is accepted, in bytes, as the producer compressed it and as " +
			"compression.type compresses it. Values above " + strconv.Itoa(MaxMessageBytes) +
			" are accepted and count as that.",
	},
	{
		Name:    "message.timestamp.after.max.ms",
		Type:    kmsg.ConfigTypeLong,
		Default: "3600000",
		Broker:  "log.message.timestamp.after.max.ms",
		allowed: between(0, maxLong),
		Doc:     "How far a record's time may lie ahead of the broker's clock.",
	},
	{
		Name:    "message.timestamp.before.max.ms",
		Type:    kmsg.ConfigTypeLong,
		Default: longest,
		Broker:  "log.message.timestamp.before.max.ms",
		allowed: between(0, maxLong),
		Doc:     "How far a record's time may lie behind the broker's clock.",
	},
	{
		Name:    "message.timestamp.difference.max.ms",
		Type:    kmsg.ConfigTypeLong,
		Default: longest,
		Broker:  "log.message.timestamp.difference.max.ms",
		allowed: between(0, maxLong),
		Doc: "How far a record's time may lie from the broker's clock, in both directions. Later releases of " +
			"Kafka have one setting for each direction. The lowest limit counts.",
	},
	{
		Name:    "message.timestamp.type",
		Type:    kmsg.ConfigTypeString,
		Default: "CreateTime",
		Broker:  "log.message.timestamp.type",
		allowed: oneOf("CreateTime", "LogAppendTime"),
		Doc:     "Whether a record keeps the time that the producer gave it or gets the broker's.",
	},
	{
		Name:    "min.cleanable.dirty.ratio",
		Type:    kmsg.ConfigTypeDouble,
		Default: "0.5",
		Broker:  "log.cleaner.min.cleanable.ratio",
		allowed: ratio,
		Doc:     "The fraction of a partition that must be new before it is compacted.",
	},
	{
		Name:    "min.compaction.lag.ms",
		Type:    kmsg.ConfigTypeLong,
		Default: "0",
		Broker:  "log.cleaner.min.compaction.lag.ms",
		allowed: between(0, maxLong),
		Doc:     "How long a record stays at least before compaction may remove it.",
	},
	{
		Name:    "min.insync.replicas",
		Type:    kmsg.ConfigTypeInt,
		Default: "1",
		Broker:  "min.insync.replicas",
		allowed: between(1, maxInt),
		Doc: "How many replicas must have a batch before acks=all is answered. It is never fewer than a " +
			"majority. A value above the topic's number of replicas counts as that number.",
	},
	{
		Name: "preallocate", Type: kmsg.ConfigTypeBoolean, Default: "false",
		Broker: "log.preallocate", allowed: oneOf("true", "false"), Doc: noEffect, Ignored: true,
	},
	{
		Name: "remote.copy.lag.bytes", Type: kmsg.ConfigTypeLong, Default: "-1",
		Droppable: true, allowed: between(-1, maxLong), Doc: unusedByTiers, Ignored: true,
	},
	{
		Name: "remote.copy.lag.ms", Type: kmsg.ConfigTypeLong, Default: "0",
		Droppable: true, allowed: between(-1, maxLong), Doc: unusedByTiers, Ignored: true,
	},
	{
		Name: "remote.log.copy.disable", Type: kmsg.ConfigTypeBoolean, Default: "false",
		Droppable: true, allowed: oneOf("true", "false"), Doc: unusedByTiers, Ignored: true,
	},
	{
		Name: "remote.log.delete.on.disable", Type: kmsg.ConfigTypeBoolean, Default: "false",
		Droppable: true, allowed: oneOf("true", "false"), Doc: unusedByTiers, Ignored: true,
	},
	{
		Name:    RemoteStorage,
		Type:    kmsg.ConfigTypeBoolean,
		Default: "false",
		allowed: oneOf("true", "false"),
		Doc: "With true, the topic is tiered: segments beyond the local retention are kept only in the object " +
			"store. It needs object_store.url, and a topic that is not compacted. After a change back to false, " +
			"new segments stay on local disks, and those in the store stay readable.",
	},
	{
		Name:    "retention.bytes",
		Type:    kmsg.ConfigTypeLong,
		Default: "-1",
		Broker:  "log.retention.bytes",
		allowed: between(-1, maxLong),
		Doc:     "How many bytes a partition keeps. -1 means no limit.",
	},
	{
		Name:    "retention.ms",
		Type:    kmsg.ConfigTypeLong,
		Default: "604800000",
		Broker:  "log.retention.ms",
		allowed: between(-1, maxLong),
		Doc:     "How long a partition keeps records. -1 means no limit.",
	},
	{
		Name: ValidateContent, Type: kmsg.ConfigTypeBoolean, Default: "false", allowed: oneOf("true", "false"),
		Doc: "Whether validated keys and values must also fit their schemas. " + needsValidation,
	},
	{
		Name: ValidationMode, Type: kmsg.ConfigTypeString, Default: "refuse", allowed: oneOf("refuse", "count"),
		Doc: "With count, records that fail the validation are stored, and only counted. " + needsValidation,
	},
	{
		Name:    "segment.bytes",
		Type:    kmsg.ConfigTypeInt,
		Default: "1073741824",
		Broker:  "log.segment.bytes",
		allowed: between(14, maxInt),
		Doc:     "The size at which a partition begins a new segment.",
	},
	{
		Name: "segment.index.bytes", Type: kmsg.ConfigTypeInt, Default: "10485760",
		Broker: "log.index.size.max.bytes", allowed: between(4, maxInt), Doc: noEffect, Ignored: true,
	},
	{
		Name: "segment.jitter.ms", Type: kmsg.ConfigTypeLong, Default: "0",
		Broker: "log.roll.jitter.ms", allowed: between(0, maxLong), Doc: noEffect, Ignored: true,
	},
	{
		Name:    "segment.ms",
		Type:    kmsg.ConfigTypeLong,
		Default: "604800000",
		Broker:  "log.roll.ms",
		allowed: between(1, maxLong),
		Doc:     "The age at which a partition begins a new segment.",
	},
	{
		Name: DeliverAt, Type: kmsg.ConfigTypeBoolean, Default: "false", allowed: oneOf("true", "false"),
		Doc: "Whether share groups get a record only from the time in its header chronik.deliver.at. A time that " +
			"cannot be read or lies beyond the retention is then refused. Kafka does not have this setting.",
	},
	{
		Name:    "unclean.leader.election.enable",
		Type:    kmsg.ConfigTypeBoolean,
		Default: "false",
		Broker:  "unclean.leader.election.enable",
		allowed: oneOf("true", "false"),
		Doc: "Accepted for clients that set it. A replica that lacks committed records is never elected, so it " +
			"has no effect.",
		Ignored: true,
	},
}

// Stores reports whether a new value enters the metadata of a topic with these settings. nil removes the setting. all
// says whether the cluster has feature.AllSettings. Without it, values are left out that have no effect and that an
// older release would refuse.
func (s *Setting) Stores(value *string, topic map[string]string, all bool) bool {
	if _, set := topic[s.Name]; set || (all && value != nil) {
		return true
	}
	switch {
	case s.Name == DeadLetters || IsRecordSetting(s.Name):
		return value != nil && *value != s.Default
	case s.Name == LeaderRacks || s.Name == ProducerExpiration || s.Name == ClientScheduling:
		return value != nil
	}
	return !s.Droppable
}

// IsDroppable reports whether name is a setting that is stored only with feature.AllSettings.
func IsDroppable(name string) bool {
	s := Find(name)
	return s != nil && s.Droppable
}

// Find returns the setting of that name in Table or Retired, or nil.
func Find(name string) *Setting {
	i, ok := slices.BinarySearchFunc(Table, name,
		func(s Setting, name string) int { return strings.Compare(s.Name, name) })
	if !ok {
		return FindRetired(name)
	}
	return &Table[i]
}

var byBroker = func() map[string]*Setting {
	m := make(map[string]*Setting, len(Table))
	for i := range Table {
		if s := &Table[i]; s.Broker != "" {
			m[s.Broker] = s
		}
	}
	for i := range ClusterTable {
		m[ClusterTable[i].Broker] = &ClusterTable[i]
	}
	return m
}()

// FindBroker returns the setting that has this name for the whole cluster, or nil.
func FindBroker(name string) *Setting { return byBroker[name] }
