package config

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"time"
)

// This file chooses the values of the cluster settings from the files of several nodes (decision 68). All values that
// it gets must be valid, and in the form of Config.ClusterValues.

// safer returns the value that deletes and admits least, for two different values of a setting. With more values, their
// order must not matter.
type safer func(k kind, a, b string) string

// ofCluster marks a setting that is equal on all nodes.
func (s setting) ofCluster(rule safer) setting { s.safer = rule; return s }

func higher(k kind, a, b string) string {
	if magnitude(k, a) > magnitude(k, b) {
		return a
	}
	return b
}

func lower(k kind, a, b string) string {
	if magnitude(k, a) < magnitude(k, b) {
		return a
	}
	return b
}

// higherOrZero is for settings whose 0 means "never" or "without limit".
func higherOrZero(k kind, a, b string) string {
	if least := lower(k, a, b); magnitude(k, least) == 0 {
		return least
	}
	return higher(k, a, b)
}

func longer(_ kind, a, b string) string {
	if cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(b, a)) > 0 {
		return a
	}
	return b
}

// ifNodesDiffer gives the same value for any difference.
func ifNodesDiffer(value string) safer { return func(kind, string, string) string { return value } }

// magnitude returns the number in a valid value.
func magnitude(k kind, text string) int64 {
	switch {
	case text == "auto": // object_store.upload_interval is then a minute or more
		return int64(time.Minute) + 1
	case k == kindDuration:
		d, _ := ParseDuration(text)
		return int64(d)
	case k == kindSize:
		n, _ := ParseSize(text)
		return int64(n)
	}
	n, _ := strconv.ParseInt(text, 10, 64)
	return n
}

// Safest returns the values that delete and admit least of those in some files, and that are valid together. A missing
// line stands for the default. There must be a file.
func Safest(files []ClusterValues) ClusterValues {
	chosen := ClusterValues{}
	for _, s := range clusterRows {
		value := files[0].Of(s.name)
		for _, f := range files[1:] {
			if other := f.Of(s.name); other != value {
				value = s.safer(s.kind, value, other)
			}
		}
		isNamed := slices.ContainsFunc(files, func(f ClusterValues) bool { return f.names(s.name, value) })
		if isNamed || value != clusterDefaults[s.name] {
			chosen[s.name] = value
		}
	}

	// Without a claim, "none" would let each token pass the ACLs that deny a group.
	if slices.ContainsFunc(files, func(f ClusterValues) bool { return f.Of(groupsClaim) != chosen.Of(groupsClaim) }) {
		delete(chosen, missingGroups)
	}

	// The highest minimum may be above the lowest maximum. The minimum wins.
	for _, o := range orderings {
		if o.isBrokenBy(chosen) {
			chosen[o.high] = chosen.Of(o.low)
		}
	}
	return chosen
}

func (v ClusterValues) names(name, value string) bool {
	text, isNamed := v[name]
	return isNamed && text == value
}

// Updated returns v with each value that all files name. A new value that would break a rule with another setting is
// left out, and conflicts has the name of that other setting for it. There must be a file.
func (v ClusterValues) Updated(files []ClusterValues) (next ClusterValues, conflicts map[string]string) {
	next, conflicts = ClusterValues{}, map[string]string{}
	maps.Copy(next, v)
	for name, value := range files[0] {
		if !slices.ContainsFunc(files, func(f ClusterValues) bool { return !f.names(name, value) }) {
			next[name] = value
		}
	}

	keepOld := func(name, because string) {
		if next.Of(name) != v.Of(name) {
			next[name], conflicts[name] = v.Of(name), because
			if _, wasNamed := v[name]; !wasNamed {
				delete(next, name)
			}
		}
	}

	// An old value may in turn break another rule. Each round keeps at least one more, and v itself breaks none.
	for range orderings {
		for _, o := range orderings {
			if o.isBrokenBy(next) {
				keepOld(o.low, o.high)
				keepOld(o.high, o.low)
			}
		}
	}
	return next, conflicts
}

// WithoutDeletion returns v with the values with which no records, offsets, ids, replicas or backups expire.
func (v ClusterValues) WithoutDeletion() ClusterValues {
	return v.with(ClusterValues{
		"topic.retention": "0s", "topic.retention_bytes": "0", "cluster.replace_after": "0s",
		"group.offsets_retention": durationText(maxDuration), "txn.id_retention": durationText(maxDuration),
		"object_store.keep": durationText(maxBackupKeep),
	})
}

// WithTokenGroupsOf returns v with the values of other for the groups in a token. With the defaults, a token gets
// nothing from its groups, and passes no ACL that denies a group.
func (v ClusterValues) WithTokenGroupsOf(other ClusterValues) ClusterValues {
	return v.with(ClusterValues{groupsClaim: other.Of(groupsClaim), missingGroups: other.Of(missingGroups)})
}

func (v ClusterValues) with(changes ClusterValues) ClusterValues {
	all := ClusterValues{}
	maps.Copy(all, v)
	maps.Copy(all, changes)
	return all
}
