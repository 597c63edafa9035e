// Prints the records of the topic "orders" until Ctrl-C.
import kafkajs from "kafkajs";

const kafka = new kafkajs.Kafka({
  brokers: (process.env.CHRONIK_BOOTSTRAP ?? "127.0.0.1:9092").split(","),
  logLevel: kafkajs.logLevel.WARN,
});
// The cluster remembers how far this group has read.
const consumer = kafka.consumer({ groupId: "billing" });
// disconnect() commits the offsets and leaves the group.
process.once("SIGINT", () => consumer.disconnect());

await consumer.connect();
// A new group begins at the first record.
await consumer.subscribe({ topics: ["orders"], fromBeginning: true });
await consumer.run({
  eachMessage: async ({ message }) => console.log(`${message.key}: ${message.value}`),
});
