package groupconfig

import (
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Setting is one row of the table.
type Setting struct {
	Name    string
	Type    kmsg.ConfigType
	Default string
	// Broker is Kafka's name of the default, which its brokers have as a setting; "" if there is none.
	Broker string
	// Doc is the documentation for clients and for the reference. It has the words "no effect" exactly if Chronik
	// ignores the setting (TestDocTellsTheEffect).
	Doc string

	read reader
}

const (
	sessionDoc   = "A member is removed if it sends no heartbeat for so long. From 45000 to 60000."
	heartbeatDoc = "The time between the heartbeats of a member whose partitions do not change. From 5000 to 15000. " +
		"If it is not set, the coordinator chooses a time from 500 to 5000."
	intervalDoc = "The shortest time between two assignments of the group's partitions. From 0 to 15000."
	offloadDoc  = "Accepted for clients that set it; it has no effect here: assignors always run in the background."
)

// DeadLetterTopic is the setting that names the dead-letter topic of a share group.
const DeadLetterTopic = "errors.deadletterqueue.topic.name"

// Table has all settings of groups in order of name.
var Table = []Setting{
	{
		Name: "consumer.assignment.interval.ms", Type: kmsg.ConfigTypeInt, Default: "1000", Doc: intervalDoc,
		Broker: "group.consumer.assignment.interval.ms",
		read:   millis(0, 15000, func(s *Settings) *time.Duration { return &s.ConsumerAssignmentInterval }),
	},
	{
		Name: "consumer.assignor.offload.enable", Type: kmsg.ConfigTypeBoolean, Default: "true", Doc: offloadDoc,
		Broker: "group.consumer.assignor.offload.enable", read: anyBoolean,
	},
	{
		Name: "consumer.heartbeat.interval.ms", Type: kmsg.ConfigTypeInt, Default: "5000", Doc: heartbeatDoc,
		Broker: "group.consumer.heartbeat.interval.ms",
		read:   millis(5000, 15000, func(s *Settings) *time.Duration { return &s.ConsumerHeartbeat }),
	},
	{
		Name: "consumer.session.timeout.ms", Type: kmsg.ConfigTypeInt, Default: "45000", Doc: sessionDoc,
		Broker: "group.consumer.session.timeout.ms",
		read:   millis(45000, 60000, func(s *Settings) *time.Duration { return &s.ConsumerSession }),
	},
	{
		Name: "errors.deadletterqueue.copy.record.enable", Type: kmsg.ConfigTypeBoolean, Default: "false",
		read: boolean(func(s *Settings) *bool { return &s.DeadLetterCopy }),
		Doc: "With true, a dead letter has the key and the value of its record. " +
			"With false, it has only headers that name the record.",
	},
	{
		Name: DeadLetterTopic, Type: kmsg.ConfigTypeString, read: readDeadLetterTopic,
		Doc: "The topic that gets a dead letter for each record that is rejected or has used up its deliveries. " +
			"Empty means none.",
	},
	{
		Name: "share.assignment.interval.ms", Type: kmsg.ConfigTypeInt, Default: "1000", Doc: intervalDoc,
		Broker: "group.share.assignment.interval.ms",
		read:   millis(0, 15000, func(s *Settings) *time.Duration { return &s.ShareAssignmentInterval }),
	},
	{
		Name: "share.assignor.offload.enable", Type: kmsg.ConfigTypeBoolean, Default: "true", Doc: offloadDoc,
		Broker: "group.share.assignor.offload.enable", read: anyBoolean,
	},
	{
		Name: "share.auto.offset.reset", Type: kmsg.ConfigTypeString, Default: "latest", read: readReset,
		Doc: "The place at which a share group begins to read a topic: latest, earliest, or by_duration:PT1H " +
			"with a duration of ISO 8601. In partitions that are created later, it begins at the first record.",
	},
	{
		Name: "share.delivery.count.limit", Type: kmsg.ConfigTypeInt, Default: "5",
		Broker: "group.share.delivery.count.limit",
		read:   count(2, 10, func(s *Settings) *int { return &s.DeliveryLimit }),
		Doc:    "A record is not delivered again after so many deliveries. From 2 to 10.",
	},
	{
		Name: "share.heartbeat.interval.ms", Type: kmsg.ConfigTypeInt, Default: "5000", Doc: heartbeatDoc,
		Broker: "group.share.heartbeat.interval.ms",
		read:   millis(5000, 15000, func(s *Settings) *time.Duration { return &s.ShareHeartbeat }),
	},
	{
		Name: "share.isolation.level", Type: kmsg.ConfigTypeString, Default: "read_uncommitted", read: readIsolation,
		Doc: "With read_committed, a share group gets no records of open or aborted transactions. " +
			"With read_uncommitted, it gets all records.",
	},
	{
		Name: "share.partition.max.record.locks", Type: kmsg.ConfigTypeInt, Default: "2000",
		Broker: "group.share.partition.max.record.locks",
		read:   count(100, 4000, func(s *Settings) *int { return &s.MaxLocks }),
		Doc:    "The most records of one partition that are in flight at the same time. From 100 to 4000.",
	},
	{
		Name: "share.record.lock.duration.ms", Type: kmsg.ConfigTypeInt, Default: "30000",
		Broker: "group.share.record.lock.duration.ms",
		read:   millis(15000, 60000, func(s *Settings) *time.Duration { return &s.LockDuration }),
		Doc:    "A record is delivered again if its member does not acknowledge it in this time. From 15000 to 60000.",
	},
	{
		Name: "share.renew.acknowledge.enable", Type: kmsg.ConfigTypeBoolean, Default: "true",
		read: boolean(func(s *Settings) *bool { return &s.RenewAllowed }),
		Doc:  "Whether a member may renew the lock of a record, to work on it for longer.",
	},
	{
		Name: "share.session.timeout.ms", Type: kmsg.ConfigTypeInt, Default: "45000", Doc: sessionDoc,
		Broker: "group.share.session.timeout.ms",
		read:   millis(45000, 60000, func(s *Settings) *time.Duration { return &s.ShareSession }),
	},
	{
		Name: "streams.assignment.interval.ms", Type: kmsg.ConfigTypeInt, Default: "1000", Doc: intervalDoc,
		Broker: "group.streams.assignment.interval.ms",
		read:   millis(0, 15000, func(s *Settings) *time.Duration { return &s.StreamsAssignmentInterval }),
	},
	{
		Name: "streams.heartbeat.interval.ms", Type: kmsg.ConfigTypeInt, Default: "5000", Doc: heartbeatDoc,
		Broker: "group.streams.heartbeat.interval.ms",
		read:   millis(5000, 15000, func(s *Settings) *time.Duration { return &s.StreamsHeartbeat }),
	},
	{
		Name: "streams.initial.rebalance.delay.ms", Type: kmsg.ConfigTypeInt, Default: "3000",
		Broker: "group.streams.initial.rebalance.delay.ms",
		read:   millis(0, 1<<31-1, func(s *Settings) *time.Duration { return &s.StreamsInitialDelay }),
		Doc:    "How long the first assignment of an empty group waits for more members.",
	},
	{
		Name: "streams.num.standby.replicas", Type: kmsg.ConfigTypeInt, Default: "0",
		Broker: "group.streams.num.standby.replicas",
		read:   count(0, 2, func(s *Settings) *int { return &s.StandbyReplicas }),
		Doc:    "The number of standby tasks for each task that has state. From 0 to 2.",
	},
	{
		Name: "streams.rack.aware.assignment.tags", Type: kmsg.ConfigTypeList,
		Broker: "group.streams.rack.aware.assignment.tags", read: readTags,
		Doc: "The keys of the client tags that each member should have. A member that lacks one gets a warning. " +
			"The assignor does not use the tags.",
	},
	{
		Name: "streams.session.timeout.ms", Type: kmsg.ConfigTypeInt, Default: "45000", Doc: sessionDoc,
		Broker: "group.streams.session.timeout.ms",
		read:   millis(45000, 60000, func(s *Settings) *time.Duration { return &s.StreamsSession }),
	},
}

// Find returns a setting by its name, or nil.
func Find(name string) *Setting {
	at, found := slices.BinarySearchFunc(Table, name,
		func(s Setting, name string) int { return strings.Compare(s.Name, name) })
	if !found {
		return nil
	}
	return &Table[at]
}

// IsNew reports whether release 0.6 ignores this value of a setting.
func IsNew(name, _ string) bool {
	return strings.HasPrefix(name, "errors.") || strings.HasPrefix(name, "streams.") ||
		name == "share.renew.acknowledge.enable"
}
