// The registry client of KafkaJS. program_test.go describes the commands and answers.
const readline = require('node:readline')
const { SchemaRegistry } = require('@kafkajs/confluent-schema-registry')

async function write(host, { topic, format: type, text, importName: name, importText, value }) {
  const registry = new SchemaRegistry({ host })
  await registry.register({ type, schema: importText }, { subject: name })
  const references = [{ name, subject: name, version: 1 }] // this client cannot ask for the number of a version
  const { id } = await registry.register({ type, schema: text, references }, { subject: `${topic}-value` })
  return new SchemaRegistry({ host }).encode(id, value) // a new client has to fetch the schema
}

async function answer(command) {
  const host = command.urls.at(-1) // this client takes one URL
  try {
    if (command.bytes) {
      return { value: await new SchemaRegistry({ host }).decode(Buffer.from(command.bytes, 'base64')) }
    }
    return { bytes: (await write(host, command)).toString('base64') }
  } catch (error) {
    return { error: String(error), status: error.status }
  }
}

async function main() {
  for await (const line of readline.createInterface({ input: process.stdin })) {
    console.log(JSON.stringify(await answer(JSON.parse(line))))
  }
}

main()
