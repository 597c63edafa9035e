// kafkajs: copies records in transactions, together with the group's offsets, until it is killed.
// usage: node kafkajs_copy.js BOOTSTRAP FROM TO TRANSACTIONAL-ID

const { Kafka, logLevel } = require('kafkajs')

const PARTITIONS = 3
const [bootstrap, source, to, id] = process.argv.slice(2)
const kafka = new Kafka({ brokers: bootstrap.split(','), logLevel: logLevel.NOTHING })

async function main() {
  const p = kafka.producer({ transactionalId: id, idempotent: true, maxInFlightRequests: 1, transactionTimeout: 10000 })
  await p.connect()
  await (await p.transaction()).abort() // ends the transaction of the instance before this one, whose offsets may be pending
  const c = kafka.consumer({ groupId: to, readUncommitted: false, maxWaitTimeInMs: 100, sessionTimeout: 6000, heartbeatInterval: 500, maxBytesPerPartition: 10000 })
  c.on(c.events.CRASH, e => { console.error(e.payload.error.message); process.exit(1) })
  await c.connect()
  await c.subscribe({ topics: [source], fromBeginning: true })
  await c.run({
    autoCommit: false,
    eachBatchAutoResolve: false,
    eachBatch: async ({ batch, resolveOffset, heartbeat }) => {
      const txn = `${id}-${process.hrtime.bigint()}`
      try {
        const t = await p.transaction()
        const messages = batch.messages.map((m, i) => ({ partition: i % PARTITIONS, value: `${txn} ${i} ${batch.messages.length} ${batch.partition}@${m.offset}` }))
        // A call for all partitions can write a batch twice or not at all when a leader fails: see kafkajs_repeat.js.
        await Promise.all([...Array(PARTITIONS).keys()].map(partition => t.send({ topic: to, messages: messages.filter(m => m.partition === partition) })))
        const offset = (BigInt(batch.lastOffset()) + 1n).toString()
        await t.sendOffsets({ consumerGroupId: to, topics: [{ topic: source, partitions: [{ partition: batch.partition, offset }] }] })
        await t.commit()
      } catch (e) {
        console.error(e.message)
        process.exit(1) // the next instance aborts the transaction, whatever its state is
      }
      console.log('committed', txn)
      resolveOffset(batch.lastOffset())
      await heartbeat()
    },
  })
}

main().catch(e => { console.error(e.message); process.exit(1) })
