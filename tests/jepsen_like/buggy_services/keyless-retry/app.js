// Publishes page views with an idempotent producer. Their order does not matter.
//
// The bug: the messages have no key, so kafkajs chooses another partition for a retry. It then gives the sequence number of the first
// attempt to the next message, which the broker takes for a retry.
const { setTimeout: sleep } = require("node:timers/promises");
const { Kafka, Partitioners, logLevel } = require("kafkajs");

const FIXED = process.env.FIXED === "1";
let stopping = false;
process.on("SIGTERM", () => (stopping = true));

const kafka = new Kafka({
  clientId: "tracking",
  brokers: process.env.KAFKA_BOOTSTRAP_SERVERS.split(","),
  requestTimeout: 5000,
  logLevel: logLevel.WARN,
});
const producer = kafka.producer({
  idempotent: true,
  maxInFlightRequests: 1,
  createPartitioner: Partitioners.DefaultPartitioner,
  retry: { retries: Number.MAX_SAFE_INTEGER, maxRetryTime: 1000 },
});

async function main() {
  await producer.connect();
  for (let view = 1; !stopping; view++) {
    const page = `/products/${view % 12}`;
    await producer.send({ topic: "views", acks: -1, messages: [{ key: FIXED ? page : null, value: JSON.stringify({ view, page }) }] });
    await sleep(30);
  }
  await producer.disconnect();
  process.exit(0);
}

main();
