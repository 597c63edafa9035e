package operate

import (
	"maps"
	"slices"

	"chronik/internal/base/api"
	"chronik/internal/client/adminapi"
)

// SumByTopic sums up the partitions of a group for each of their topics.
func SumByTopic(g *adminapi.GroupDetail) (sums []adminapi.GroupTopic) {
	byTopic := map[string][]adminapi.Committed{}
	for _, p := range g.Partitions {
		byTopic[p.Topic] = append(byTopic[p.Topic], p)
	}

	for _, topic := range slices.Sorted(maps.Keys(byTopic)) {
		rows := byTopic[topic]
		sum := adminapi.GroupTopic{Topic: topic, Partitions: len(rows)}
		if sum.Lag, sum.LagIsPartial = sumLag(g.Kind, rows); sum.Lag != nil {
			sum.LagSeconds = maxLagSeconds(g.Kind, rows)
		}
		for _, m := range g.Members {
			if len(m.Assignment[topic]) > 0 {
				sum.Members++
			}
		}
		sums = append(sums, sum)
	}
	return sums
}

// sumLag returns the lag in some partitions. It is partial if that of one is unknown. A partial sum of 0 says nothing,
// so it is nil.
func sumLag(kind string, rows []adminapi.Committed) (lag *int64, isPartial bool) {
	sum, knowsNone := int64(0), len(rows) > 0
	for i := range rows {
		p := &rows[i]
		sum += max(p.Lag, 0)
		isPartial = isPartial || (p.Lag < 0 && counts(kind, p))
		knowsNone = knowsNone && p.State == api.LagUnknown
	}

	if sum == 0 && (isPartial || knowsNone) {
		return nil, false
	}
	return &sum, isPartial
}
