// kafkajs: one produce request for each case on standard input; see security.py.
const fs = require('fs')
const { Kafka, logLevel } = require('kafkajs')

async function produce(line) {
  const [address, protocol, mechanism, username, password, ca, topic] = line.split(' ')
  const kafka = new Kafka({
    brokers: [address],
    logLevel: logLevel.NOTHING,
    ssl: protocol.endsWith('SSL') && { ca: fs.readFileSync(ca) },
    sasl: protocol.startsWith('SASL') ? { mechanism: mechanism.toLowerCase(), username, password } : undefined,
    retry: { retries: 1 },
  })
  const p = kafka.producer()
  try {
    await p.connect()
    await p.send({ topic, messages: [{ value: 'x' }] })
    return 'ok'
  } catch (e) {
    return `${e.name}: ${e.message}`.replaceAll('\n', ' ')
  } finally {
    await p.disconnect()
  }
}

async function main() {
  for (const line of fs.readFileSync(0, 'utf8').trim().split('\n')) console.log(await produce(line))
}
main()
