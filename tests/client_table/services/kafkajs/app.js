// Copies the topic "in" to the topic "out", at least once.

const { setTimeout: sleep } = require("node:timers/promises");
const { Kafka, logLevel } = require("kafkajs");

const BATCH_INTERVAL_MS = 100;
const RETRY_BACKOFF_MS = 500;

const kafka = new Kafka({
  clientId: "copy",
  brokers: process.env.KAFKA_BOOTSTRAP_SERVERS.split(","),
  logLevel: logLevel.WARN,
  enforceRequestTimeout: true, // This is the default from version 2 on. Without it, a request to a silent broker waits forever.
});
const producer = kafka.producer();
const consumer = kafka.consumer({ groupId: "copy", sessionTimeout: 10000 });

// The producer's own retries end after about ten seconds, so the service sends the records again until they are acknowledged.
async function send(messages) {
  for (;;) {
    try {
      return await producer.send({ topic: "out", acks: -1, messages });
    } catch (error) {
      console.error(`The send failed: ${error}`);
      await sleep(RETRY_BACKOFF_MS);
    }
  }
}

// The consumer commits a batch after this function has returned.
async function copyBatch({ batch }) {
  await send(batch.messages.map(({ key, value }) => ({ key, value })));
  await sleep(BATCH_INTERVAL_MS);
}

function fail(error) {
  console.error(error);
  process.exit(1);
}

async function shutDown() {
  await consumer.disconnect();
  await producer.disconnect();
  process.exit(0);
}

async function main() {
  process.once("SIGTERM", () => shutDown().catch(fail));
  consumer.on(consumer.events.CRASH, ({ payload }) => {
    // Old versions do not say whether they restart the consumer. They do so when its retries are exhausted.
    const restarts = payload.restart ?? payload.error.name === "KafkaJSNumberOfRetriesExceeded";
    if (!restarts) fail(payload.error);
  });
  await producer.connect();
  await consumer.connect();
  await consumer.subscribe({ topic: "in", fromBeginning: true });
  await consumer.run({ eachBatch: copyBatch });
}

main().catch(fail);
