package kafka

import (
	"errors"
	"slices"
	"sync"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/schema/registry"
)

// noRoomFor is the time for which the refusal of a topic on demand also holds for others.
const noRoomFor = 10 * time.Second

// noRoom remembers that the limit of replicas has refused a topic on demand. Clients ask for a missing topic many times
// a second, and the metadata leader would count all replicas each time.
type noRoom struct {
	mu    sync.Mutex
	err   error
	index ident.Index
	at    time.Time
}

// note reports whether the limit is the reason why a topic was not created.
func (n *noRoom) note(img *metadata.Image, err error) bool {
	if !errors.Is(err, metadata.ErrReplicaLimit) {
		return false
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.err = err
	n.index = img.Index
	n.at = time.Now()
	return true
}

// refuseAgain moves the topics of a command to refused, if the metadata has not changed since a recent refusal.
func (n *noRoom) refuseAgain(img *metadata.Image, cmd *metadata.CreateTopics, refused map[string]error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.index != img.Index || time.Since(n.at) >= noRoomFor {
		return
	}
	for i := range cmd.Topics {
		if name := cmd.Topics[i].Name; name != registry.Topic {
			refused[name] = n.err
		}
	}
	cmd.Topics = slices.DeleteFunc(cmd.Topics, func(t metadata.NewTopic) bool { return refused[t.Name] != nil })
}

// replicaRoom returns how many more replicas all nodes together take.
func replicaRoom(img *metadata.Image, limit metadata.Limit) (room int) {
	counts := img.LimitedReplicas()
	for _, b := range img.Brokers() {
		if !b.Draining {
			room += max(0, limit(b.Node)-counts[b.Node])
		}
	}
	return room
}
