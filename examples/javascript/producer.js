// Sends three orders to the topic "orders".
import kafkajs from "kafkajs";

const kafka = new kafkajs.Kafka({
  brokers: (process.env.CHRONIK_BOOTSTRAP ?? "127.0.0.1:9092").split(","),
  logLevel: kafkajs.logLevel.WARN,
});
// With this partitioner, a key goes to the same partition as with the other clients.
const producer = kafka.producer({ createPartitioner: kafkajs.Partitioners.DefaultPartitioner });

await producer.connect();
for (let number = 1; number <= 3; number++) {
  // Records with the same key go to the same partition, and keep their order.
  const messages = [{ key: "ada", value: `order ${number}` }];
  const [stored] = await producer.send({ topic: "orders", messages });
  console.log(`stored in partition ${stored.partition} at offset ${stored.baseOffset}`);
}
await producer.disconnect();
