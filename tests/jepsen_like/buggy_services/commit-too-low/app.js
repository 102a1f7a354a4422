// Sends a confirmation for each order, and logs it in a file.
//
// The bug: the service commits the offset of the last record instead of the next one, so each rebalance repeats a confirmation.
const fs = require("node:fs");
const { setTimeout: sleep } = require("node:timers/promises");
const { Kafka, logLevel } = require("kafkajs");

const FIXED = process.env.FIXED === "1";
let stopping = false;
process.on("SIGTERM", () => (stopping = true));

const log = fs.openSync(`${process.env.RAFTKAFKA_SCRATCH}/confirmations.log`, "a");
const brokers = process.env.KAFKA_BOOTSTRAP_SERVERS.split(",");
const kafka = new Kafka({
  clientId: "confirmations",
  brokers: () => brokers,
  requestTimeout: 10000,
  logLevel: logLevel.WARN,
});

async function consume() {
  const consumer = kafka.consumer({
    groupId: "confirmations",
    sessionTimeout: 6000,
    rebalanceTimeout: 8000,
    heartbeatInterval: 1000,
    maxWaitTimeInMs: 500,
    retry: { retries: 5, maxRetryTime: 1000, restartOnFailure: async () => false },
  });
  let crash;
  consumer.on(consumer.events.CRASH, (event) => (crash = event.payload.error));
  // kafkajs keeps a connection on which requests time out, and retries on it for minutes.
  consumer.on(consumer.events.REQUEST_TIMEOUT, (event) => (crash = new Error(`${event.payload.broker} did not respond`)));

  async function eachBatch({ batch: { topic, partition, messages } }) {
    for (const message of messages) fs.writeSync(log, `confirmed order ${JSON.parse(message.value).id}\n`);
    const last = BigInt(messages.at(-1).offset);
    await consumer.commitOffsets([{ topic, partition, offset: String(FIXED ? last + 1n : last) }]);
  }

  try {
    await consumer.connect();
    await consumer.subscribe({ topic: "orders", fromBeginning: true });
    await consumer.run({ autoCommit: false, eachBatch });
    while (!stopping && !crash) await sleep(100);
    if (crash) throw crash;
  } finally {
    await consumer.disconnect();
  }
}

async function main() {
  while (!stopping) {
    try {
      await consume();
    } catch (error) {
      console.error("A new consumer continues from the committed offsets after:", error.message);
      // kafkajs tries the next broker of the list only if the first one rejects the connection, which a paused broker does not.
      brokers.push(brokers.shift());
      await sleep(200);
    }
  }
  process.exit(0);
}

main();
