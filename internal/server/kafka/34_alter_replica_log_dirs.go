package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/cluster/metadata"
	"chronik/internal/server/wire"
)

// AlterReplicaLogDirs: versions 0 to 2. A node has one data directory, so a replica can only be sent to the directory
// that it is in. kafka-reassign-partitions does that with the assignments that it printed before.
//
//	v2  flexible

func alterReplicaLogDirs(
	h *clusterRequests, _ context.Context, r *wire.Request, req *kmsg.AlterReplicaLogDirsRequest,
) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.AlterReplicaLogDirsResponse)
	img, refused := h.cluster.Image(), h.authorizeCluster(r)
	for i := range req.Dirs {
		dir := &req.Dirs[i]
		for j := range dir.Topics {
			wt := kmsg.AlterReplicaLogDirsResponseTopic{Topic: dir.Topics[j].Topic}
			for _, n := range dir.Topics[j].Partitions {
				err := refused
				if err == nil {
					err = h.checkLogDir(img, dir.Dir, wt.Topic, n)
				}
				wp := kmsg.AlterReplicaLogDirsResponseTopicPartition{Partition: n, ErrorCode: h.code(r.Key, err)}
				wt.Partitions = append(wt.Partitions, wp)
			}
			resp.Topics = append(resp.Topics, wt)
		}
	}
	return resp
}

// checkLogDir returns nil if this node has a replica of the partition in dir, or gets one there.
func (h *clusterRequests) checkLogDir(img *metadata.Image, dir, topic string, partition int32) error {
	switch mp := img.TopicPartition(topic, partition); {
	case mp == nil:
		return kerr.UnknownTopicOrPartition
	case dir != h.config.DataDir:
		return kerr.LogDirNotFound
	case mp.OnNode(h.cluster.Self()) == nil:
		return kerr.ReplicaNotAvailable // Kafka's tool asks again until the replica is here
	}
	return nil
}
