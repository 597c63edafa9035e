package topicconfig

import "github.com/twmb/franz-go/pkg/kmsg"

// ProducerExpiration is a setting of the whole cluster that no single topic can have.
const ProducerExpiration = "producer.id.expiration.ms"

// The least value is partition.LeastExpiration.
var producerExpiration = Setting{
	Name: ProducerExpiration, Broker: ProducerExpiration, Type: kmsg.ConfigTypeInt, Default: "86400000",
	allowed: between(60_000, maxInt),
	Doc: "The silence after which a partition forgets a producer without an open transaction. A batch that is sent " +
		"again later is stored twice, so keep it above the delivery.timeout.ms of the producers.",
}
