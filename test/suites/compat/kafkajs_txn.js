// kafkajs: transactions commit and abort, copy records together with a group's offsets, and a second instance fences
// the first. Readers see what was committed, once. usage: node kafkajs_txn.js BOOTSTRAP NAME

const assert = require('node:assert')
const { Kafka, logLevel } = require('kafkajs')

const N = 100
const PARTITIONS = 4
const LIMIT = 60_000

const [bootstrap, source] = process.argv.slice(2)
const copies = source + '-copies'
const kafka = new Kafka({ brokers: bootstrap.split(','), logLevel: logLevel.NOTHING })

async function producer(id) {
  const p = kafka.producer({ transactionalId: id, idempotent: true, maxInFlightRequests: 1 })
  await p.connect()
  return p
}

async function write(p, name) {
  const t = await p.transaction()
  const messages = Array.from({ length: N }, (_, i) => ({ partition: i % PARTITIONS, value: `${name}-${i}` }))
  await t.send({ topic: source, messages })
  return t
}

// Runs a consumer until each call of done is true or the time is over.
async function consume(topic, group, run, done) {
  const c = kafka.consumer({ groupId: group, readUncommitted: false, maxWaitTimeInMs: 100 })
  await c.connect()
  await c.subscribe({ topics: [topic], fromBeginning: true })
  let failed
  c.on(c.events.CRASH, e => { failed = e.payload.error })
  await c.run({ autoCommit: false, eachBatchAutoResolve: false, eachBatch: b => run(b, c) })
  const end = Date.now() + LIMIT
  while (!done()) {
    assert(Date.now() < end && !failed, `${group}: stands still: ${failed}`)
    await new Promise(resolve => setTimeout(resolve, 20))
  }
  await c.disconnect()
}

// Copies count records in transactions with the group's offsets. The first one aborts, and its records come again.
async function copy(count) {
  const p = await producer(copies)
  let copied = 0
  let aborted = false
  await consume(source, source, async ({ batch, resolveOffset }, c) => {
    const t = await p.transaction()
    await t.send({ topic: copies, messages: batch.messages.map(m => ({ partition: batch.partition, value: m.value })) })
    const offset = (BigInt(batch.lastOffset()) + 1n).toString()
    await t.sendOffsets({ consumerGroupId: source, topics: [{ topic: source, partitions: [{ partition: batch.partition, offset }] }] })
    if (aborted) {
      await t.commit()
      copied += batch.messages.length
      resolveOffset(batch.lastOffset())
      return
    }
    await t.abort()
    aborted = true
    c.seek({ topic: source, partition: batch.partition, offset: '0' })
  }, () => copied >= count)
  await p.disconnect()
}

// Reads until each partition has ended, and checks that the values are those of the named transactions.
async function check(topic, ...names) {
  const got = []
  await consume(topic, topic + '-check', async ({ batch, resolveOffset }) => {
    got.push(...batch.messages.map(m => m.value.toString()))
    resolveOffset(batch.lastOffset())
  }, () => got.filter(v => v === 'end').length >= PARTITIONS)
  const want = names.flatMap(name => Array.from({ length: N }, (_, i) => `${name}-${i}`))
  assert.deepStrictEqual(got.sort(), want.concat(Array(PARTITIONS).fill('end')).sort())
}

async function main() {
  const admin = kafka.admin()
  await admin.connect()
  await admin.createTopics({ topics: [source, copies].map(topic => ({ topic, numPartitions: PARTITIONS, replicationFactor: 3 })) })
  await admin.disconnect()
  const first = await producer(source)
  await (await write(first, 'one')).commit()
  await (await write(first, 'aborted')).abort()
  await (await write(first, 'two')).commit()
  await copy(2 * N)
  const fenced = await write(first, 'fenced')
  const second = await producer(source)
  const last = await second.transaction()
  await assert.rejects(fenced.commit(), e => /PRODUCER_FENCED|INVALID_PRODUCER_EPOCH/.test(e.type))
  const messages = Array.from({ length: PARTITIONS }, (_, partition) => ({ partition, value: 'end' }))
  await last.sendBatch({ topicMessages: [source, copies].map(topic => ({ topic, messages })) })
  await last.commit()
  await first.disconnect()
  await second.disconnect()
  await check(source, 'one', 'two')
  await check(copies, 'one', 'two')
  console.log(`kafkajs ${require('kafkajs/package.json').version}, transactions: ok`)
}

main().then(() => process.exit(0), e => { console.error(e); process.exit(1) })
