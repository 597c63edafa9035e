package config

import (
	"math"
	"slices"
	"strconv"
	"strings"
)

// This file has the settings for groups that have Kafka's names. Package groupconfig applies them.

// Limit is one setting with a number: its name, its default, and the values that it accepts.
type Limit struct {
	Name                     string
	Default, Lowest, Highest int
}

// GroupNumber is a number that holds for groups. If Min and Max have names, they are the settings that bound it, on the
// node and in each group.
type GroupNumber struct {
	Limit
	Min, Max Limit
	Doc      string
	// safer is the rule for the number, and saferMax that for Max if it is not the lower value.
	safer, saferMax safer
}

// Names of the settings for groups that are not numbers.
const (
	RackAwareTags        = "group.streams.rack.aware.assignment.tags"
	DeadLetterPrefix     = "errors.deadletterqueue.topic.name.prefix"
	DeadLetterAutoCreate = "errors.deadletterqueue.auto.create.topics.enable"
)

const (
	maxInt = math.MaxInt32
	hourMs = 3_600_000
)

// groupKinds are the kinds of groups that have settings of their own.
var groupKinds = []string{"consumer", "share", "streams"}

// GroupNumbers has Kafka's names, defaults and limits, with one exception: Kafka limits a share group to 200 members.
var GroupNumbers = slices.Concat([]GroupNumber{
	{
		Limit: Limit{"group.min.session.timeout.ms", 6000, 1, maxInt},
		Doc:   "The shortest session timeout that a member of a classic group may ask for.",
		safer: higher,
	},
	{
		Limit: Limit{"group.max.session.timeout.ms", 1_800_000, 1, maxInt},
		Doc:   "The longest session timeout that a member of a classic group may ask for.",
		safer: lower,
	},
	{Limit: Limit{"group.max.size", maxInt, 1, maxInt}, Doc: "The most members of a classic group.", safer: lower},
}, memberNumbers("consumer"), memberNumbers("share"), []GroupNumber{
	bounded("share", "record.lock.duration.ms",
		"A record is delivered again if its member neither acknowledges it nor renews its lock in this time.",
		limit(30_000, 1000, hourMs), limit(15_000, 1000, 30_000), limit(60_000, 30_000, hourMs), higher),
	bounded("share", "delivery.count.limit", "A record is not delivered again after so many deliveries.",
		limit(5, 2, 10), limit(2, 2, 5), limit(10, 5, 25), higher).dropsRecords(),
	bounded("share", "partition.max.record.locks",
		"The most records of one partition that are in flight at the same time.",
		limit(2000, 100, 10_000), limit(100, 100, 2000), limit(4000, 2000, 10_000), lower),
}, memberNumbers("streams"), []GroupNumber{
	{
		Limit: Limit{"group.streams.num.standby.replicas", 0, 0, maxInt},
		Max:   Limit{"group.streams.max.standby.replicas", 2, 0, maxInt},
		Doc:   "The number of standby tasks for each task that has state.",
		safer: lower,
	},
	{
		Limit: Limit{"group.streams.initial.rebalance.delay.ms", 3000, 0, maxInt},
		Doc: "How long the first assignment of an empty Streams group waits for more members. " +
			"If neither the node nor the group sets it, the coordinator waits at most 1000.",
		safer: higher,
	},
})

// memberNumbers returns the numbers that each of the groupKinds has.
func memberNumbers(kind string) []GroupNumber {
	return []GroupNumber{
		bounded(kind, "session.timeout.ms", "A member is removed if it sends no heartbeat for so long.",
			limit(45_000, 1, maxInt), limit(45_000, 1, maxInt), limit(60_000, 1, maxInt), higher),
		bounded(kind, "heartbeat.interval.ms", "The time between the heartbeats of a member whose assignment does "+
			"not change. If neither the node nor the group sets it, the coordinator chooses a time from 500 to 5000.",
			limit(5000, 1, maxInt), limit(5000, 1, maxInt), limit(15_000, 1, maxInt), lower),
		bounded(kind, "assignment.interval.ms", "The shortest time between two assignments in a group.",
			limit(1000, 0, maxInt), limit(0, 0, maxInt), limit(15_000, 0, maxInt), higher),
		{
			Limit: Limit{"group." + kind + ".max.size", maxInt, 1, maxInt},
			Doc:   "The most members of a group of the kind " + kind + ".",
			safer: lower,
		},
	}
}

func limit(def, lowest, highest int) Limit { return Limit{"", def, lowest, highest} }

// bounded gives a number and its bounds their names.
func bounded(kind, name, doc string, value, least, most Limit, rule safer) GroupNumber {
	prefix := "group." + kind + "."
	value.Name, least.Name, most.Name = prefix+name, prefix+"min."+name, prefix+"max."+name
	return GroupNumber{Limit: value, Min: least, Max: most, Doc: doc, safer: rule}
}

// dropsRecords marks a number whose lower maximum would make groups give up records earlier.
func (n GroupNumber) dropsRecords() GroupNumber { n.saferMax = higher; return n }

// groupRows are the rows of the table of settings.
var groupRows = func() (rows []setting) {
	add := func(l Limit, doc string, rule safer) {
		if l.Name == "" {
			return
		}
		rows = append(rows, intSetting(l.Name, strconv.Itoa(l.Default), int64(l.Lowest), int64(l.Highest), doc,
			func(c *Config) intPtr { return c.file.groupNumber(l.Name) }).ofCluster(rule))
	}
	for _, n := range GroupNumbers {
		own := "`" + strings.TrimPrefix(n.Name, "group.") + "`"
		if n.saferMax == nil {
			n.saferMax = lower
		}
		add(n.Limit, n.Doc, n.safer)
		add(n.Min, "The lowest "+own+" that a group can have.", higher)
		add(n.Max, "The highest "+own+" that a group can have.", n.saferMax)
	}
	return append(rows,
		listSetting(RackAwareTags, "", "The keys of the client tags that each member of a Streams group should have.",
			func(c *Config) *[]string { return &c.file.RackAwareTags }).ofCluster(longer),
		textSetting(DeadLetterPrefix, "dlq.", "The name of a dead-letter topic must begin with this text. Empty "+
			"allows all names.", func(c *Config) *string { return &c.file.DeadLetterPrefix }).ofCluster(longer),
		boolSetting(DeadLetterAutoCreate, "false", "Whether a missing dead-letter topic is created.",
			func(c *Config) *bool { return &c.file.DeadLetterAutoCreate }).ofCluster(ifNodesDiffer("false")))
}()

// groupNumber accesses one of the GroupNumbers.
func (s *ClusterSettings) groupNumber(name string) intPtr {
	set := func(v int64) {
		if s.GroupNumbers == nil {
			s.GroupNumbers = map[string]int{}
		}
		s.GroupNumbers[name] = int(v)
	}
	return intPtr{set, func() int64 { return int64(s.GroupNumbers[name]) }}
}

// GroupValues returns the values of the settings in this file by their names: all of them, and those that are set.
func (s *ClusterSettings) GroupValues() (all, set map[string]string) {
	all, set = map[string]string{}, map[string]string{}
	for _, row := range groupRows {
		all[row.name] = s.named.Of(row.name)
		if text, isNamed := s.named[row.name]; isNamed {
			set[row.name] = text
		}
	}
	return all, set
}

// groupOrderings returns the rules that each default lies within its bounds, and that a session is longer than a
// heartbeat.
func groupOrderings() (all []ordering) {
	add := func(low, high string) {
		if low != "" && high != "" {
			all = append(all, ordering{low: low, high: high, advice: "lower the first setting, or raise the second"})
		}
	}
	add("group.min.session.timeout.ms", "group.max.session.timeout.ms")
	for _, n := range GroupNumbers {
		add(n.Min.Name, n.Name)
		add(n.Name, n.Max.Name)
	}

	for _, kind := range groupKinds {
		all = append(all, ordering{
			low: "group." + kind + ".heartbeat.interval.ms", high: "group." + kind + ".session.timeout.ms", strict: true,
			advice: "a member needs time for a heartbeat before its session ends",
		})
	}
	return all
}
