// The driver of kafkajs. __init__.py describes the jobs.
const fs = require("fs");
const { Kafka, Partitioners, logLevel } = require("kafkajs");

const VALUES = ["0", "1", "2", "3", "4"];
const LAST = "4";
const IS_VERSION_1 = require("kafkajs/package.json").version.startsWith("1.");
const declarations = fs.readFileSync(require.resolve("kafkajs/types/index.d.ts"), "utf8");

// Evaluates the settings of a place. kafkajs ignores an unknown name, so the names are compared with its type declarations.
function options(job, place) {
  const source = (job.settings[place] ?? []).join(", ");
  for (const [, name] of source.matchAll(/(\w+):/g)) {
    if (!declarations.includes(` ${name}?:`)) throw new Error(`kafkajs has no option ${name}`);
  }
  return new Function(`return { ${source} }`)();
}

function newClient(job) {
  const advised = { ...(IS_VERSION_1 && { enforceRequestTimeout: true }), ...options(job, "client") };
  return new Kafka({ brokers: job.bootstrap.split(","), clientId: job.name, logLevel: logLevel.WARN, ...advised });
}

async function withProducer(job, more, work) {
  const producer = newClient(job).producer({ createPartitioner: Partitioners.DefaultPartitioner, ...more, ...options(job, "producer") });
  await producer.connect();
  try {
    await work(producer);
  } finally {
    await producer.disconnect();
  }
}

function recordOf(job, value) {
  return { topic: `${job.name}-out`, messages: [{ key: "key", value }], ...options(job, "send") };
}

// Runs a consumer until the last value is processed and committed. `handle` returns false for a message that it gave back.
async function runConsumer(job, handle) {
  const consumer = newClient(job).consumer({ groupId: job.name, maxWaitTimeInMs: 500, ...options(job, "consumer") });
  await consumer.connect();
  await consumer.subscribe({ topic: `${job.name}-in`, ...options(job, "subscribe") });
  try {
    await new Promise((resolve, reject) => {
      let endOffset;
      consumer.on(consumer.events.CRASH, ({ payload }) => payload.restart || reject(payload.error));
      consumer.on(consumer.events.COMMIT_OFFSETS, ({ payload }) => payload.topics[0].partitions[0].offset === endOffset && resolve());
      const eachMessage = async ({ topic, partition, message, heartbeat }) => {
        // This throws during a rebalance, so it must not come between the processing of a record and its commit.
        await heartbeat();
        const value = message.value.toString();
        try {
          if (value === "poison") throw new Error("poison");
          if ((await handle({ consumer, topic, partition, offset: message.offset, value })) === false) return;
        } catch (error) {
          reject(error);
          throw error;
        }
        job.values.push(value);
        if (value !== LAST) return;
        endOffset = String(Number(message.offset) + 1);
        if (job.action === "transact") resolve();
      };
      consumer.run({ eachMessage, ...options(job, "run") }).catch(reject);
    });
  } finally {
    await consumer.disconnect();
  }
}

const actions = {
  produce: (job) =>
    withProducer(job, {}, async (producer) => {
      for (const value of VALUES) await producer.send(recordOf(job, value));
    }),

  consume: (job) => runConsumer(job, () => true),

  revoke: (job) => runConsumer(job, () => true),

  copy: (job) => withProducer(job, {}, (producer) => runConsumer(job, async ({ value }) => await producer.send(recordOf(job, value)))),

  transact: (job) =>
    withProducer(job, { transactionalId: job.name, idempotent: true, maxInFlightRequests: 1 }, (producer) => {
      let hasAborted = false;
      return runConsumer(job, async ({ consumer, topic, partition, offset, value }) => {
        const transaction = await producer.transaction();
        await transaction.send(recordOf(job, value));
        if (!hasAborted) {
          hasAborted = true;
          await transaction.abort();
          consumer.seek({ topic, partition, offset });
          return false;
        }
        const consumerGroupId = job.name;
        const topics = [{ topic, partitions: [{ partition, offset: (BigInt(offset) + 1n).toString() }] }];
        await transaction.sendOffsets({ consumerGroupId, topics });
        await transaction.commit();
        return true;
      });
    }),

  create: async (job) => {
    const admin = newClient(job).admin();
    const topic = `${job.name}-new`;
    const numPartitions = 1;
    await admin.connect();
    await admin.createTopics({ topics: [{ topic, numPartitions, replicationFactor: 3 }] });
    await admin.disconnect();
  },
};

async function run(job) {
  const errors = [];
  job.values = [];
  await actions[job.action](job).catch((error) => errors.push(String(error)));
  fs.appendFileSync("results", JSON.stringify({ name: job.name, values: job.values, errors }) + "\n");
}

// The default action for this signal would write a core file.
process.on("SIGQUIT", () => process.exit(1));
Promise.all(JSON.parse(fs.readFileSync(0, "utf8")).map(run)).then(() => process.exit(0));
