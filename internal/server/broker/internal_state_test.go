//go:build integration

package broker

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
)

// The groups have three replicas from their creation on, and not only after a move.
func TestInternalStateIsCreatedWithThreeReplicas(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, c *trio) {
		c.SetClusterValue("cluster.replication_factor", 1)
		c.SetClusterValue("cluster.min_insync_replicas", 1)
		c.Start(1, 2, 3)
		c.serving(1, 2, 3)

		for kind := range int8(2) { // of a group, and of a transactional id
			testkit.Must(c.Request(1, &kmsg.FindCoordinatorRequest{Version: 2, CoordinatorKey: "a", CoordinatorType: kind}))
		}
		testkit.Must(c.Request(1, &kmsg.MetadataRequest{
			Version: 4, AllowAutoTopicCreation: true,
			Topics: []kmsg.MetadataRequestTopic{{Topic: new(api.SchemasTopic)}, {Topic: new("t")}},
		}))

		img := c.parts(1).meta.Image()
		own := slices.Concat(img.Coordinators[:1], img.TxnCoordinators[:1], img.Topic(api.SchemasTopic).Partitions)
		for _, p := range own {
			if len(p.Founders) != 3 {
				t.Errorf("%s was created with %d replicas", p.Name(), len(p.Founders))
			}
		}
		if got := img.TopicPartition("t", 0).ReplicaNodes(); len(got) != 1 {
			t.Errorf("a user's topic is on %v", got)
		}

		for replicas, refused := range map[int]bool{1: true, 3: false} {
			_, err := c.parts(1).controller.SetReplication(t.Context(), api.SchemasTopic, replicas, true)
			if (err != nil) != refused {
				t.Errorf("%d replicas for the schemas: %v", replicas, err)
			}
		}
	})
}
