// Copies the topic "source" to "copy" in transactions, with kafkajs, until it is killed. See test_copying.py for its environment.
const { setTimeout: sleep } = require("node:timers/promises");
const { CompressionTypes, Kafka, Partitioners, logLevel } = require("kafkajs");

const NAME = "copier";
// After its connections have failed, kafkajs can stall for good, without an error and without heartbeats.
const STALL_MS = 30_000;
const kafka = new Kafka({
  brokers: process.env.BOOTSTRAP.split(","),
  ssl: true,
  sasl: { mechanism: "plain", username: process.env.LOGIN, password: process.env.PASSWORD },
  logLevel: logLevel.WARN,
  retry: { initialRetryTime: 50, retries: 3, restartOnFailure: async () => false },
});

async function copy(producer, { topic, partition, message }, end) {
  const transaction = await producer.transaction();
  // Without a partition or a key, kafkajs retries in another partition, which duplicates this record and loses a later one.
  await transaction.send({ topic: "copy", compression: CompressionTypes.GZIP, messages: [{ partition, value: message.value }] });
  const offset = String(Number(message.offset) + 1);
  await transaction.sendOffsets({ consumerGroupId: NAME, topics: [{ topic, partitions: [{ partition, offset }] }] });
  await transaction[end]();
}

async function copyUntilError() {
  const producer = kafka.producer({ transactionalId: NAME, idempotent: true, createPartitioner: Partitioners.DefaultPartitioner });
  const consumer = kafka.consumer({ groupId: NAME, sessionTimeout: 6000, maxWaitTimeInMs: 200 });
  let failed = false;
  let joins = 0;
  let watchdog;
  await new Promise((_, reject) => {
    const giveUp = (error) => {
      failed = true;
      reject(error);
    };
    const eachMessage = async (consumed) => {
      for (const end of ["abort", "commit"]) if (!failed) await copy(producer, consumed, end).catch(giveUp);
    };
    const start = async () => {
      await producer.connect();
      // kafkajs does not request stable offsets, so the previous producer's open transaction must end before the offsets are read.
      await (await producer.transaction()).abort();
      await consumer.connect();
      await consumer.subscribe({ topic: "source", fromBeginning: true });
      if (!failed) await consumer.run({ autoCommit: false, eachMessage });
    };
    watchdog = setTimeout(() => giveUp(new Error("the consumer has sent no heartbeat")), STALL_MS);
    consumer.on(consumer.events.HEARTBEAT, () => watchdog.refresh());
    consumer.on(consumer.events.CRASH, (event) => giveUp(event.payload.error));
    consumer.on(consumer.events.GROUP_JOIN, () => ++joins > 1 && giveUp(new Error("offsets were read again")));
    start().catch(giveUp);
  }).catch((error) => console.log("begins anew:", error.message));
  clearTimeout(watchdog);
  // The next producer fences this one, so a stalled client can be left behind.
  await Promise.race([Promise.allSettled([consumer.disconnect(), producer.disconnect()]), sleep(STALL_MS)]);
}

(async () => {
  for (;;) await copyUntilError();
})();
