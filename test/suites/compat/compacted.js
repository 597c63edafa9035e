// kafkajs reads a compacted topic from every offset, also from those of removed records.
// usage: node compacted.js BOOTSTRAP TOPIC FILE, with the output of test/suites/compat/compacted in FILE

const assert = require('node:assert')
const fs = require('node:fs')
const { Kafka, logLevel } = require('kafkajs')

const LIMIT = 60_000

const [bootstrap, topic, file] = process.argv.slice(2)
const kafka = new Kafka({ brokers: bootstrap.split(','), logLevel: logLevel.NOTHING })
const want = fs.readFileSync(file, 'utf8').trimEnd().split('\n')

// Returns a record as test/suites/compat/compacted prints it. A tombstone has no value.
const row = m => [m.offset, m.key, ...(m.value === null ? [] : [m.value])].join('\t')

async function main() {
  const c = kafka.consumer({ groupId: topic + '-kafkajs', maxWaitTimeInMs: 10 })
  await c.connect()
  await c.subscribe({ topics: [topic], fromBeginning: true })
  let wake
  let failed
  c.on(c.events.CRASH, e => { failed = e.payload.error; wake() })

  // The consumer reads the whole topic first. Then it seeks to each offset and reads one record.
  const got = []
  let offset = -1n
  const end = BigInt(want.at(-1).split('\t')[0])
  const done = new Promise(resolve => { wake = resolve })
  const limit = setTimeout(() => { failed = `the consumer stands still after ${got.length} records, at offset ${offset}`; wake() }, LIMIT)
  await c.run({
    autoCommit: false,
    eachBatchAutoResolve: false,
    eachBatch: async ({ batch, resolveOffset, isStale }) => {
      for (const m of batch.messages) {
        if (isStale()) return
        if (offset < 0n) {
          got.push(row(m))
          resolveOffset(m.offset)
          if (got.length < want.length) continue
        } else {
          const first = want.find(r => BigInt(r.split('\t')[0]) >= offset)
          if (row(m) !== first) {
            failed = `from offset ${offset} on, the first record is ${row(m)}, want ${first}`
            return wake()
          }
        }
        if (offset === end) return wake()
        offset++
        c.seek({ topic, partition: 0, offset: offset.toString() })
        return
      }
    }
  })
  await done
  clearTimeout(limit)
  assert(!failed, String(failed))
  assert.deepStrictEqual(got, want)
  await c.disconnect()
  console.log(`kafkajs ${require('kafkajs/package.json').version}, compacted topic: ok`)
}

main().then(() => process.exit(0), e => { console.error(e); process.exit(1) })
