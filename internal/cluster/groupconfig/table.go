package groupconfig

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/config"
)

// Setting is one row of the table.
type Setting struct {
	Name    string
	Type    kmsg.ConfigType
	Default string
	// Broker is Kafka's name of the default, which its brokers have as a setting; "" if there is none.
	Broker string
	// Min and Max name the settings of nodes that bound the value; "" if there is none.
	Min, Max string
	// Doc is the documentation for clients and for the reference.
	Doc string
	// Ignored: the setting is accepted, and has no effect.
	Ignored bool
	// Hidden: as in Kafka, the setting is shown only in groups that set it.
	Hidden bool

	read reader
	// chosen: the coordinator chooses the value, unless the node or the group sets it.
	chosen bool
}

// DeadLetterTopic is the setting that names the dead-letter topic of a share group.
const DeadLetterTopic = "errors.deadletterqueue.topic.name"

const (
	renewSetting = "share.renew.acknowledge.enable"
	delaySetting = "share.delivery.delay.ms"
	orderSetting = "share.delivery.order"
)

// The settings of warm-up tasks.
const (
	recoveryLag    = "streams.acceptable.recovery.lag"
	warmUpReplicas = "streams.num.warmup.replicas"
	offsetInterval = "streams.task.offset.interval.ms"
)

const day = 24 * time.Hour

// Table has all settings of groups in order of name.
var Table = []Setting{
	millis("consumer.assignment.interval.ms",
		func(s *Settings) *time.Duration { return &s.ConsumerAssignmentInterval }),
	offload("consumer"),
	chosen("consumer.heartbeat.interval.ms", func(s *Settings) *time.Duration { return &s.ConsumerHeartbeat }),
	millis("consumer.session.timeout.ms", func(s *Settings) *time.Duration { return &s.ConsumerSession }),
	{
		Name: "errors.deadletterqueue.copy.record.enable", Type: kmsg.ConfigTypeBoolean, Default: "false",
		read: boolean(func(s *Settings) *bool { return &s.DeadLetterCopy }),
		Doc: "With true, a dead-letter record has the key and the value of the original record. With false, it has " +
			"only headers that name the original.",
	},
	{
		Name: DeadLetterTopic, Type: kmsg.ConfigTypeString, read: readDeadLetterTopic,
		Doc: "The topic that gets a dead-letter record for each record that is rejected or has used up its delivery " +
			"attempts. Empty means none. Naming a topic needs Write on it.",
	},
	millis("share.assignment.interval.ms", func(s *Settings) *time.Duration { return &s.ShareAssignmentInterval }),
	offload("share"),
	{
		Name: "share.auto.offset.reset", Type: kmsg.ConfigTypeString, Default: "latest", read: readReset,
		Doc: "The place at which a share group begins to read a topic: latest, earliest, or by_duration:PT1H " +
			"with a duration of ISO 8601. In partitions that are created later, it begins at the first record.",
	},
	count("share.delivery.count.limit", func(s *Settings, n int) { s.DeliveryLimit = n }),
	{
		Name: delaySetting, Type: kmsg.ConfigTypeLong, Default: "0",
		read: duration(365*day, func(s *Settings) *time.Duration { return &s.Delay }),
		Doc:  "A record is not delivered until this time has passed since its timestamp. At most 365 days.",
	},
	{
		Name: orderSetting, Type: kmsg.ConfigTypeString, Default: "none", read: readOrder,
		Doc: "With key, a record is delivered only after the earlier records with its key in its partition are " +
			"accepted or have failed. With none, there is no order.",
	},
	chosen("share.heartbeat.interval.ms", func(s *Settings) *time.Duration { return &s.ShareHeartbeat }),
	{
		Name: "share.isolation.level", Type: kmsg.ConfigTypeString, Default: "read_committed", read: readIsolation,
		Doc: "With read_committed, a share group gets no records of open or aborted transactions. " +
			"With read_uncommitted, it gets all records.",
	},
	count("share.partition.max.record.locks", func(s *Settings, n int) { s.MaxLocks = n }),
	millis("share.record.lock.duration.ms", func(s *Settings) *time.Duration { return &s.LockDuration }),
	{
		Name: "share.release.backoff.max.ms", Type: kmsg.ConfigTypeInt, Default: "60000",
		read: duration(day, func(s *Settings) *time.Duration { return &s.MaxBackoff }),
		Doc:  "The backoff between two delivery attempts of a record does not grow beyond this time. At most one day.",
	},
	{
		Name: "share.release.backoff.mode", Type: kmsg.ConfigTypeString, Default: "off", read: readBackoffMode,
		Doc: "The backoff after a failed delivery attempt of a record: off, fixed, or exponential, which " +
			"doubles it each time.",
	},
	{
		Name: "share.release.backoff.ms", Type: kmsg.ConfigTypeInt, Default: "2000",
		read: duration(day, func(s *Settings) *time.Duration { return &s.Backoff }),
		Doc: "The backoff after the first failed delivery attempt of a record, unless the mode is " +
			"off. At most one day.",
	},
	{
		Name: renewSetting, Type: kmsg.ConfigTypeBoolean, Default: "true",
		read: boolean(func(s *Settings) *bool { return &s.RenewAllowed }),
		Doc:  "Whether a member may renew the lock of a record, to work on it for longer.",
	},
	millis("share.session.timeout.ms", func(s *Settings) *time.Duration { return &s.ShareSession }),
	warmUp(recoveryLag, kmsg.ConfigTypeLong, "10000", 0, math.MaxInt),
	millis("streams.assignment.interval.ms", func(s *Settings) *time.Duration { return &s.StreamsAssignmentInterval }),
	{
		Name: "streams.assignor.name", Type: kmsg.ConfigTypeString, Default: "sticky", read: onlySticky,
		Broker:  "group.streams.assignors",
		Doc:     "Accepted for clients that set it; it has no effect here: sticky is the only assignor.",
		Ignored: true,
	},
	offload("streams"),
	chosen("streams.heartbeat.interval.ms", func(s *Settings) *time.Duration { return &s.StreamsHeartbeat }),
	chosen("streams.initial.rebalance.delay.ms", func(s *Settings) *time.Duration { return &s.StreamsInitialDelay }),
	count("streams.num.standby.replicas", func(s *Settings, n int) { s.StandbyReplicas = n }),
	warmUp(warmUpReplicas, kmsg.ConfigTypeInt, "2", 0, 20),
	{
		Name: "streams.rack.aware.assignment.tags", Type: kmsg.ConfigTypeList, Broker: config.RackAwareTags,
		read: readTags,
		Doc: "The keys of the client tags that each member should have. A member that lacks one gets a warning. " +
			"The assignor does not use the tags.",
	},
	millis("streams.session.timeout.ms", func(s *Settings) *time.Duration { return &s.StreamsSession }),
	warmUp(offsetInterval, kmsg.ConfigTypeInt, "60000", 15_000, math.MaxInt32),
}

// count returns the row of a number. config.GroupNumbers has its default, its bounds and its documentation.
func count(name string, store func(*Settings, int)) Setting {
	at := slices.IndexFunc(config.GroupNumbers, func(n config.GroupNumber) bool { return n.Name == "group."+name })
	n := config.GroupNumbers[at]
	return Setting{
		Name: name, Type: kmsg.ConfigTypeInt, Default: strconv.Itoa(n.Default), Doc: n.Doc,
		Broker: n.Name, Min: n.Min.Name, Max: n.Max.Name, read: number(n.Lowest, max(n.Highest, n.Max.Highest), store),
	}
}

// millis is count for a time in milliseconds.
func millis(name string, field func(*Settings) *time.Duration) Setting {
	return count(name, func(s *Settings, n int) { *field(s) = time.Duration(n) * time.Millisecond })
}

// chosen is millis for a time that the coordinator chooses unless it is set.
func chosen(name string, field func(*Settings) *time.Duration) Setting {
	s := millis(name, field)
	s.chosen = true
	return s
}

func offload(kind string) Setting {
	name := kind + ".assignor.offload.enable"
	return Setting{
		Name: name, Type: kmsg.ConfigTypeBoolean, Default: "true", Broker: "group." + name, Hidden: true,
		read:    anyBoolean,
		Doc:     "Accepted for clients that set it; it has no effect here: assignors always run in the background.",
		Ignored: true,
	}
}

// warmUp returns the row of a setting of warm-up tasks. Its bounds are those of a Kafka broker that sets nothing.
func warmUp(name string, typ kmsg.ConfigType, byDefault string, lowest, highest int) Setting {
	return Setting{
		Name: name, Type: typ, Default: byDefault, Broker: "group." + name, Hidden: true,
		read:    number(lowest, highest, func(*Settings, int) {}),
		Doc:     "Accepted for clients that set it; it has no effect here: there are no warm-up tasks.",
		Ignored: true,
	}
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

// Unknown returns the error for a name that Find does not know.
func Unknown(name string) error {
	var names []string
	for i := range Table {
		names = append(names, Table[i].Name)
	}
	name = name[:min(len(name), maxValue)]
	return fmt.Errorf("groups have no setting %q%s", name, config.DidYouMean(name, names))
}
