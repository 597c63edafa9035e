package availability

// This file defines how well a group is spread over zones. Its functions take voters of any type, because planners ask
// about replicas that do not exist yet. All nodes without a zone count as one zone here, because they may share one.

// Crowding counts the pairs of voters that share a zone. The lower it is, the better the spread. If some placement of
// that many voters survives the loss of any one zone, each placement with the LeastCrowding does.
func Crowding[V any](voters []V, zoneOf func(V) string) (pairs int) {
	for i, v := range voters {
		pairs += InZone(voters[:i], zoneOf, zoneOf(v))
	}
	return pairs
}

// InZone counts the voters in a zone. One more voter there raises the Crowding by that much.
func InZone[V any](voters []V, zoneOf func(V) string, zone string) (count int) {
	for _, v := range voters {
		if zoneOf(v) == zone {
			count++
		}
	}
	return count
}

// SpreadGain returns by how much the Crowding falls if a voter moves between two zones. While the Crowding is not the
// least, some single move has a gain. So a planner that takes only such moves ends, and finds the best spread.
func SpreadGain[V any](voters []V, zoneOf func(V) string, from, to string) int {
	if from == to {
		return 0
	}
	return InZone(voters, zoneOf, from) - 1 - InZone(voters, zoneOf, to)
}

// LeastCrowding returns the lowest Crowding that a number of voters can have on distinct nodes.
func LeastCrowding[N any](voters int, nodes []N, zoneOf func(N) string) (pairs int) {
	sizes := map[string]int{}
	for _, n := range nodes {
		sizes[zoneOf(n)]++
	}

	// Each round gives one more voter to each zone that has a node left.
	for round := 0; voters > 0 && round < len(nodes); round++ {
		for _, size := range sizes {
			if size > round && voters > 0 {
				pairs += round
				voters--
			}
		}
	}
	return pairs
}
