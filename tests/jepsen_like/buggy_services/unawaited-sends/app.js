// Publishes price changes. The last record of a product is its current price, so their order matters.
//
// The bug: the service does not wait for a send before it starts the next, so a record that is retried lands behind newer ones.
const { setTimeout: sleep } = require("node:timers/promises");
const { Kafka, Partitioners, logLevel } = require("kafkajs");

const FIXED = process.env.FIXED === "1";
let stopping = false;
process.on("SIGTERM", () => (stopping = true));

const kafka = new Kafka({
  clientId: "pricing",
  brokers: process.env.KAFKA_BOOTSTRAP_SERVERS.split(","),
  requestTimeout: 5000,
  logLevel: logLevel.WARN,
});
const producer = kafka.producer({
  idempotent: FIXED,
  createPartitioner: Partitioners.DefaultPartitioner,
  retry: { retries: 10, maxRetryTime: 1000 },
});

async function publish(change) {
  const message = { key: `product-${change % 12}`, value: JSON.stringify({ change, cents: 1000 + (change % 97) }) };
  for (;;) {
    try {
      return await producer.send({ topic: "prices", acks: -1, messages: [message] });
    } catch (error) {
      console.error("The send failed, and is repeated:", error.message);
      await sleep(200);
    }
  }
}

async function main() {
  await producer.connect();
  const pending = new Set();
  for (let change = 1; !stopping; change++) {
    const sent = publish(change).then(() => pending.delete(sent));
    pending.add(sent);
    if (FIXED) await sent;
    await sleep(30);
  }
  await Promise.all(pending);
  await producer.disconnect();
  process.exit(0);
}

main();
