import java.time.Duration;
import java.util.*;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.RebalanceInProgressException;
import org.apache.kafka.common.errors.RetriableException;
import org.apache.kafka.common.errors.WakeupException;
import org.apache.kafka.common.serialization.*;

/** The driver of Apache Kafka's Java client. */
public class WithJava {
    private static final Duration POLL = Duration.ofMillis(200);

    public static void main(String[] arguments) throws Exception {
        Job.runAll(job -> {
            switch (job.action) {
                case "produce" -> produce(job);
                case "revoke" -> revoke(job);
                case "transact" -> transact(job);
                case "create" -> create(job);
                default -> consume(job);
            }
        });
    }

    static Map<String, Object> config(Job job, String place, Set<String> known) {
        Map<String, Object> config = job.properties("settings", place);
        Job.requireKnown(config.keySet(), known);
        config.put("bootstrap.servers", job.bootstrap);
        config.put("client.id", job.name);
        return config;
    }

    static KafkaProducer<String, String> newProducer(Job job) {
        Map<String, Object> config = config(job, "producer", ProducerConfig.configNames());
        if (job.action.equals("transact")) {
            config.put("transactional.id", job.name);
        }
        return new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
    }

    static KafkaConsumer<String, String> newConsumer(Job job) {
        Map<String, Object> config = config(job, "consumer", ConsumerConfig.configNames());
        config.put("group.id", job.name);
        return new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
    }

    static void send(KafkaProducer<String, String> producer, Job job, List<String> values) throws Exception {
        List<Future<RecordMetadata>> futures = new ArrayList<>();
        for (String value : values) {
            futures.add(producer.send(new ProducerRecord<>(job.output(), "key", value)));
            Thread.sleep(Job.BATCH_GAP_MS);
        }
        producer.flush();
        for (Future<RecordMetadata> future : futures) {
            future.get();
        }
    }

    static List<String> poll(KafkaConsumer<String, String> consumer) {
        List<String> values = new ArrayList<>();
        consumer.poll(POLL).forEach(record -> values.add(record.value()));
        return values;
    }

    static boolean hasCommittedAll(KafkaConsumer<String, String> consumer, Job job) {
        TopicPartition input = new TopicPartition(job.input(), 0);
        OffsetAndMetadata committed = consumer.committed(Set.of(input)).get(input);
        return committed != null && committed.offset() == consumer.endOffsets(Set.of(input)).get(input);
    }

    static void produce(Job job) throws Exception {
        try (KafkaProducer<String, String> producer = newProducer(job)) {
            send(producer, job, Job.VALUES);
        }
    }

    static void consume(Job job) throws Exception {
        KafkaConsumer<String, String> consumer = newConsumer(job);
        try (KafkaProducer<String, String> producer = job.action.equals("copy") ? newProducer(job) : null) {
            consumer.subscribe(List.of(job.input()));
            while (true) {
                try {
                    List<String> values = poll(consumer);
                    if (producer != null) {
                        send(producer, job, values);
                    }
                    values.forEach(job::process);
                    if (!values.isEmpty() || job.isAtEnd()) {
                        consumer.commitSync();
                    }
                    if (job.isAtEnd() && hasCommittedAll(consumer, job)) {
                        consumer.wakeup();
                    }
                } catch (NoOffsetForPartitionException error) {
                    consumer.seekToBeginning(error.partitions());
                } catch (OffsetOutOfRangeException error) {
                    throw new IllegalStateException("the offset is out of range", error);
                } catch (RetriableException | CommitFailedException | RebalanceInProgressException error) {
                    error.printStackTrace();
                }
            }
        } catch (WakeupException finished) {
            // This is how a shutdown hook ends the loop.
        } finally {
            consumer.close();
        }
    }

    static void revoke(Job job) {
        AtomicBoolean hasCommitted = new AtomicBoolean();
        try (KafkaConsumer<String, String> consumer = newConsumer(job)) {
            consumer.subscribe(List.of(job.input()), new ConsumerRebalanceListener() {
                public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
                    try {
                        consumer.commitSync();
                        hasCommitted.set(job.isAtEnd() && hasCommittedAll(consumer, job));
                    } catch (RetriableException | CommitFailedException | RebalanceInProgressException error) {
                        error.printStackTrace();
                    }
                }

                public void onPartitionsAssigned(Collection<TopicPartition> partitions) {}
            });
            while (!hasCommitted.get()) {
                poll(consumer).forEach(job::process);
            }
        }
    }

    static void transact(Job job) throws Exception {
        TopicPartition partition = new TopicPartition(job.input(), 0);
        boolean hasAborted = false;
        try (KafkaProducer<String, String> producer = newProducer(job); KafkaConsumer<String, String> consumer = newConsumer(job)) {
            producer.initTransactions();
            consumer.subscribe(List.of(job.input()));
            while (!job.values.contains(Job.LAST)) {
                List<String> values = poll(consumer);
                if (values.isEmpty()) {
                    continue;
                }
                producer.beginTransaction();
                send(producer, job, values);
                if (hasAborted && tryToCommitTransaction(producer, consumer, partition)) {
                    values.forEach(job::process);
                } else {
                    producer.abortTransaction();
                    hasAborted = true;
                    rewind(consumer, partition);
                }
            }
        }
    }

    static boolean tryToCommitTransaction(KafkaProducer<?, ?> producer, KafkaConsumer<?, ?> consumer, TopicPartition partition) {
        var offsets = Map.of(partition, new OffsetAndMetadata(consumer.position(partition)));
        try {
            producer.sendOffsetsToTransaction(offsets, consumer.groupMetadata());
        } catch (CommitFailedException error) {
            return false;
        }
        producer.commitTransaction();
        return true;
    }

    static void rewind(KafkaConsumer<String, String> consumer, TopicPartition partition) {
        OffsetAndMetadata committed = consumer.committed(Set.of(partition)).get(partition);
        if (committed == null) {
            consumer.seekToBeginning(Set.of(partition));
        } else {
            consumer.seek(partition, committed);
        }
    }

    static void create(Job job) throws Exception {
        String name = job.name + "-new";
        int partitions = 1;
        try (Admin admin = Admin.create(config(job, "admin", AdminClientConfig.configNames()))) {
            admin.createTopics(List.of(new NewTopic(name, partitions, (short) 3))).all().get();
        }
    }
}
