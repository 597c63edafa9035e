package topicconfig

import "github.com/twmb/franz-go/pkg/kmsg"

// The names in ClusterTable.
const (
	ClientScheduling   = "client.scheduling.enable"
	ProducerExpiration = "producer.id.expiration.ms"
)

// ClusterTable has the settings of the whole cluster that no single topic can have.
var ClusterTable = []Setting{
	{
		Name: ClientScheduling, Broker: ClientScheduling, Type: kmsg.ConfigTypeBoolean, Default: "true",
		allowed: oneOf("true", "false"),
		Doc:     "Whether a busy node serves light clients before heavy ones. Quotas apply in either case.",
	},
	{
		Name: ProducerExpiration, Broker: ProducerExpiration, Type: kmsg.ConfigTypeInt, Default: "86400000",
		allowed: between(60_000, maxInt), // the least value is partition.LeastExpiration
		Doc: "The silence after which a partition forgets a producer without an open transaction. A batch that is " +
			"sent again later is stored twice, so keep it above the delivery.timeout.ms of the producers.",
	},
}
