import assert from "node:assert/strict";
import test from "node:test";
import { startChronik } from "chronik";
import kafkajs from "kafkajs";

test("no order is lost when the leader dies", { timeout: 120_000 }, async (t) => {
  const orders = Array.from({ length: 20 }, (_, number) => `order ${number}`);
  const chronik = await startChronik();
  const kafka = new kafkajs.Kafka({
    brokers: chronik.brokers,
    logLevel: kafkajs.logLevel.NOTHING,
    retry: { retries: 60, maxRetryTime: 1000 },
  });
  const producer = kafka.producer({ idempotent: true });
  const consumer = kafka.consumer({ groupId: "billing", maxWaitTimeInMs: 100 });
  t.after(() => Promise.all([producer.disconnect(), consumer.disconnect()]).finally(() => chronik.stop()));

  await producer.connect();
  for (const [number, value] of orders.entries()) {
    if (number === 10) await chronik.kill({ topic: "orders" });
    if (number === 15) await chronik.failNext("Produce", "NOT_ENOUGH_REPLICAS");
    await producer.send({ topic: "orders", messages: [{ value }] });
  }
  await chronik.assertFired();

  const read = [];
  await consumer.subscribe({ topics: ["orders"], fromBeginning: true });
  await new Promise((resolve, reject) => {
    const eachMessage = async ({ message }) => read.push(`${message.value}`) === orders.length && resolve();
    consumer.run({ eachMessage }).catch(reject);
  });
  assert.deepEqual(read, orders);
});
