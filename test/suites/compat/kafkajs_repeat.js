// kafkajs: one call of send for several partitions writes a batch twice when one leader fails before another one has
// answered. The client repeats the batch that was written with new sequence numbers, so no broker can recognize it. A
// call for each partition does not. usage: node kafkajs_repeat.js BOOTSTRAP TOPIC

const assert = require('node:assert')
const net = require('node:net')
const { Kafka, logLevel } = require('kafkajs')

const PRODUCE = 0
const [bootstrap, topic] = process.argv.slice(2)

let slow, failing // partitions with different leaders
let requests // the base sequences that the client has sent to each partition
let sent, repeated // promises: the first request to the slow partition, and the second one to the failing partition
let onSent, onRepeated

// Returns the partition and the base sequence of a Produce request with one batch.
function batchOf(request) {
  let at = 12 // behind the size, the header's numbers and the correlation id
  at += 2 + request.readInt16BE(at) // client id
  at += 2 + Math.max(0, request.readInt16BE(at)) // transactional id
  at += 2 + 4 + 4 // acks, timeout, number of topics
  at += 2 + request.readInt16BE(at) + 4 // topic, number of partitions
  return { partition: request.readInt32BE(at), sequence: request.readInt32BE(at + 8 + 53) }
}

// A connection that holds back the first answer for the slow partition until the client has repeated its request to the
// failing one. The first request to that one breaks the connection.
function socketFactory({ host, port, onConnect }) {
  const socket = net.connect({ host, port }, onConnect)
  const write = socket.write.bind(socket)
  const emit = socket.emit.bind(socket)
  let held
  let received = Buffer.alloc(0)
  socket.write = (request, ...rest) => {
    if (request.readInt16BE(4) === PRODUCE) {
      const { partition, sequence } = batchOf(request)
      requests[partition].push(sequence)
      const first = requests[partition].length === 1
      if (partition === failing && first) return sent.then(() => socket.destroy(new Error('broken by the test')))
      if (partition === failing) onRepeated()
      if (partition === slow && first) {
        held = request.readInt32BE(8)
        onSent()
      }
    }
    return write(request, ...rest)
  }
  socket.emit = (event, data) => {
    if (event !== 'data') return emit(event, data)
    received = Buffer.concat([received, data])
    while (received.length >= 4 && received.length >= 4 + received.readInt32BE(0)) {
      const answer = received.subarray(0, 4 + received.readInt32BE(0))
      received = received.subarray(answer.length)
      if (answer.readInt32BE(4) === held) repeated.then(() => emit('data', answer))
      else emit('data', answer)
    }
    return true
  }
  return socket
}

const kafka = new Kafka({ brokers: bootstrap.split(','), logLevel: logLevel.NOTHING, socketFactory })
const admin = kafka.admin()

// Returns the last stable offset of the slow partition: it stands still until a transaction has ended.
const end = async () => Number((await admin.fetchTopicOffsets(topic)).find(p => p.partition === slow).high)

// Writes a record to each of the two partitions in a transaction, and returns how many offsets the slow one has grown by.
async function write(producer, send) {
  const before = await end()
  requests = { [slow]: [], [failing]: [] }
  sent = new Promise(resolve => { onSent = resolve })
  repeated = new Promise(resolve => { onRepeated = resolve })
  const t = await producer.transaction()
  await send(t, [slow, failing].map(partition => ({ partition, value: 'once' })))
  await t.commit()
  const limit = Date.now() + 30_000
  let now = before
  while (now === before && Date.now() < limit) now = await end()
  return now - before
}

async function main() {
  await admin.connect()
  await admin.createTopics({ topics: [{ topic, numPartitions: 6, replicationFactor: 3 }], waitForLeaders: true })
  const { partitions } = (await admin.fetchTopicMetadata({ topics: [topic] })).topics[0]
  slow = partitions[0].partitionId
  failing = partitions.find(p => p.leader !== partitions[0].leader).partitionId
  const producer = kafka.producer({ transactionalId: topic, idempotent: true })
  await producer.connect()

  const together = await write(producer, (t, messages) => t.send({ topic, messages }))
  assert.deepStrictEqual(requests, { [slow]: [0, 1], [failing]: [0, 0] })
  assert.strictEqual(together, 3) // the record, the record again, the marker

  const apart = await write(producer, (t, messages) => Promise.all(messages.map(m => t.send({ topic, messages: [m] }))))
  assert.deepStrictEqual(requests, { [slow]: [2], [failing]: [1, 1] })
  assert.strictEqual(apart, 2)
  console.log('kafkajs writes a batch once with a call of send for each partition: ok')
}

main().then(() => process.exit(0), e => { console.error(e); process.exit(1) })
