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
	},
	{
		Limit: Limit{"group.max.session.timeout.ms", 1_800_000, 1, maxInt},
		Doc:   "The longest session timeout that a member of a classic group may ask for.",
	},
	{Limit: Limit{"group.max.size", maxInt, 1, maxInt}, Doc: "The most members of a classic group."},
}, memberNumbers("consumer"), memberNumbers("share"), []GroupNumber{
	bounded("share", "record.lock.duration.ms",
		"A record is delivered again if its member neither acknowledges it nor renews its lock in this time.",
		limit(30_000, 1000, hourMs), limit(15_000, 1000, 30_000), limit(60_000, 30_000, hourMs)),
	bounded("share", "delivery.count.limit", "A record is not delivered again after so many deliveries.",
		limit(5, 2, 10), limit(2, 2, 5), limit(10, 5, 25)),
	bounded("share", "partition.max.record.locks",
		"The most records of one partition that are in flight at the same time.",
		limit(2000, 100, 10_000), limit(100, 100, 2000), limit(4000, 2000, 10_000)),
}, memberNumbers("streams"), []GroupNumber{
	{
		Limit: Limit{"group.streams.num.standby.replicas", 0, 0, maxInt},
		Max:   Limit{"group.streams.max.standby.replicas", 2, 0, maxInt},
		Doc:   "The number of standby tasks for each task that has state.",
	},
	{
		Limit: Limit{"group.streams.initial.rebalance.delay.ms", 3000, 0, maxInt},
		Doc: "How long the first assignment of an empty Streams group waits for more members. " +
			"If neither the node nor the group sets it, the coordinator waits at most 1000.",
	},
})

// memberNumbers returns the numbers that each of the groupKinds has.
func memberNumbers(kind string) []GroupNumber {
	return []GroupNumber{
		bounded(kind, "session.timeout.ms", "A member is removed if it sends no heartbeat for so long.",
			limit(45_000, 1, maxInt), limit(45_000, 1, maxInt), limit(60_000, 1, maxInt)),
		bounded(kind, "heartbeat.interval.ms", "The time between the heartbeats of a member whose assignment does "+
			"not change. If neither the node nor the group sets it, the coordinator chooses a time from 500 to 5000.",
			limit(5000, 1, maxInt), limit(5000, 1, maxInt), limit(15_000, 1, maxInt)),
		bounded(kind, "assignment.interval.ms", "The shortest time between two assignments in a group.",
			limit(1000, 0, maxInt), limit(0, 0, maxInt), limit(15_000, 0, maxInt)),
		{
			Limit: Limit{"group." + kind + ".max.size", maxInt, 1, maxInt},
			Doc:   "The most members of a group of the kind " + kind + ".",
		},
	}
}

func limit(def, lowest, highest int) Limit { return Limit{"", def, lowest, highest} }

// bounded gives a number and its bounds their names.
func bounded(kind, name, doc string, value, lower, upper Limit) GroupNumber {
	prefix := "group." + kind + "."
	value.Name, lower.Name, upper.Name = prefix+name, prefix+"min."+name, prefix+"max."+name
	return GroupNumber{value, lower, upper, doc}
}

// groupRows are the rows of the table of settings.
var groupRows = func() (rows []setting) {
	add := func(l Limit, doc string) {
		if l.Name == "" {
			return
		}
		rows = append(rows, intSetting(l.Name, strconv.Itoa(l.Default), int64(l.Lowest), int64(l.Highest), doc,
			func(c *Config) intPtr { return c.Group.number(l.Name) }))
	}
	for _, n := range GroupNumbers {
		own := "`" + strings.TrimPrefix(n.Name, "group.") + "`"
		add(n.Limit, n.Doc)
		add(n.Min, "The lowest "+own+" that a group can have.")
		add(n.Max, "The highest "+own+" that a group can have.")
	}
	return append(rows,
		listSetting(RackAwareTags, "", "The keys of the client tags that each member of a Streams group should have.",
			func(c *Config) *[]string { return &c.Group.RackAwareTags }),
		textSetting(DeadLetterPrefix, "dlq.", "The name of a dead-letter topic must begin with this text. Empty "+
			"allows all names."+sameOnEveryNode, func(c *Config) *string { return &c.Group.DeadLetterPrefix }),
		boolSetting(DeadLetterAutoCreate, "false", "Whether a missing dead-letter topic is created."+sameOnEveryNode,
			func(c *Config) *bool { return &c.Group.DeadLetterAutoCreate }))
}()

// number accesses one of the Numbers.
func (g *Group) number(name string) intPtr {
	set := func(v int64) {
		if g.Numbers == nil {
			g.Numbers = map[string]int{}
		}
		g.Numbers[name] = int(v)
	}
	return intPtr{set, func() int64 { return int64(g.Numbers[name]) }}
}

// GroupValues returns the values of the settings in this file by their names: all of them, and those that are set.
func (c *Config) GroupValues() (all, set map[string]string) {
	all, set = map[string]string{}, map[string]string{}
	for i := range groupRows {
		s := &groupRows[i]
		all[s.name] = s.text(c)
		if c.origins[s.name] != "" {
			set[s.name] = s.text(c)
		}
	}
	return all, set
}

// checkGroups checks that each default lies within its bounds, and that a session is longer than a heartbeat.
func (c *Config) checkGroups() error {
	numbers := c.Group.Numbers
	ordered := [][2]string{{"group.min.session.timeout.ms", "group.max.session.timeout.ms"}}
	for _, n := range GroupNumbers {
		ordered = append(ordered, [2]string{n.Min.Name, n.Name}, [2]string{n.Name, n.Max.Name})
	}
	for _, pair := range ordered {
		if low, high := pair[0], pair[1]; low != "" && high != "" && numbers[low] > numbers[high] {
			return c.errorf("lower the first setting, or raise the second", "%s is %d, more than %s, which is %d",
				c.at(low), numbers[low], c.at(high), numbers[high])
		}
	}
	for _, kind := range groupKinds {
		heartbeat, session := "group."+kind+".heartbeat.interval.ms", "group."+kind+".session.timeout.ms"
		if numbers[heartbeat] >= numbers[session] {
			return c.errorf("a member needs time for a heartbeat before its session ends",
				"%s is %d, and must be less than %s, which is %d", c.at(heartbeat), numbers[heartbeat], c.at(session),
				numbers[session])
		}
	}
	if tags := slices.Sorted(slices.Values(c.Group.RackAwareTags)); len(slices.Compact(tags)) < len(tags) {
		return c.errorf("name each key once", "%s has the same key twice", c.at(RackAwareTags))
	}
	return nil
}
