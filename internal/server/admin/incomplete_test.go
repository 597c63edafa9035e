package admin

import (
	"context"
	"slices"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/operate"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/kafkamodel"
)

// incompleteReplicas is a Storage whose topics have these replicas.
type incompleteReplicas []api.IncompleteReplica

func (incompleteReplicas) Sizes(context.Context) (none api.PartitionSizes) { return none }

func (all incompleteReplicas) TopicStorage(context.Context, string) (api.TopicStorage, error) {
	return api.TopicStorage{Incomplete: all}, nil
}

// An incomplete leader is in the ISR, which may so be full.
func TestTopicShowsAnIncompleteLeader(t *testing.T) {
	inproc.Run(t, nil, func(r *inproc.Env) {
		cluster := r.Kafka("cluster", kafkamodel.Options{})
		cluster.CreateTopic("orders", 1)
		want := incompleteReplicas{{Node: 1, MissingBytes: 100}}
		c := kafka{Cluster: operate.New(r.Client(cluster.Addrs()), nil), gateway: &Gateway{Storage: want}}

		p := testkit.Must(getTopic(r.T.Context(), c, adminapi.GetTopic{Topic: "orders"})).Partitions[0]
		if len(p.ISR) != len(p.Replicas) || !slices.Equal(p.Incomplete, want) {
			r.T.Errorf("%+v", p)
		}
	})
}
