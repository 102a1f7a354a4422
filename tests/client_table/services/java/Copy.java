// Copies the topic "in" to the topic "out", at least once.
// MODE=assign assigns the partitions without joining the group, and commits asynchronously. MODE=rack fetches from a replica in its rack.

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Properties;
import java.util.concurrent.Future;
import org.apache.kafka.clients.consumer.CommitFailedException;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.RebalanceInProgressException;
import org.apache.kafka.common.errors.RetriableException;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

public class Copy {
    private static final String MODE = System.getenv().getOrDefault("MODE", "plain");
    private static final Duration BATCH_INTERVAL = Duration.ofMillis(200);
    private static volatile boolean running = true;

    public static void main(String[] args) throws Exception {
        finishOnShutdown(Thread.currentThread());
        try (var consumer = newConsumer(); var producer = newProducer()) {
            if (MODE.equals("assign")) {
                var partitions = new ArrayList<TopicPartition>();
                consumer.partitionsFor("in").forEach(info -> partitions.add(new TopicPartition("in", info.partition())));
                consumer.assign(partitions);
            } else {
                consumer.subscribe(List.of("in"));
            }
            while (running) {
                var sends = new ArrayList<Future<RecordMetadata>>();
                for (ConsumerRecord<byte[], byte[]> record : consumer.poll(Duration.ofSeconds(1))) {
                    sends.add(producer.send(new ProducerRecord<>("out", record.key(), record.value())));
                }
                for (var send : sends) {
                    send.get(); // The producer has already retried a send that fails here, so the service exits.
                }
                if (sends.isEmpty()) {
                    continue;
                }
                if (MODE.equals("assign")) {
                    consumer.commitAsync(); // The default callback logs a failure.
                } else {
                    commit(consumer);
                }
                Thread.sleep(BATCH_INTERVAL.toMillis());
            }
            commit(consumer);
        }
    }

    private static void commit(KafkaConsumer<byte[], byte[]> consumer) {
        try {
            consumer.commitSync();
        } catch (CommitFailedException | RebalanceInProgressException | RetriableException error) {
            System.err.println("The commit failed: " + error);
        }
    }

    private static KafkaConsumer<byte[], byte[]> newConsumer() {
        var config = commonConfig();
        config.put("group.id", "copy");
        config.put("session.timeout.ms", "10000");
        config.put("auto.offset.reset", "earliest");
        config.put("enable.auto.commit", "false");
        if (MODE.equals("rack")) {
            config.put("client.rack", System.getenv("RAFTKAFKA_RACK"));
        }
        return new KafkaConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer());
    }

    private static KafkaProducer<byte[], byte[]> newProducer() {
        var config = commonConfig();
        config.put("acks", "all");
        config.put("enable.idempotence", "true");
        return new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer());
    }

    private static Properties commonConfig() {
        var config = new Properties();
        config.put("bootstrap.servers", System.getenv("KAFKA_BOOTSTRAP_SERVERS"));
        config.put("client.id", "copy");
        return config;
    }

    private static void finishOnShutdown(Thread main) {
        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            running = false;
            try {
                main.join();
            } catch (InterruptedException error) {
                Thread.currentThread().interrupt();
            }
        }));
    }
}
