import static org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse.*;

import java.util.*;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.consumer.ConsumerConfig;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.ProducerConfig;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.RebalanceInProgressException;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.CloseOptions.GroupMembershipOperation;
import org.apache.kafka.streams.kstream.KStream;
import org.apache.kafka.streams.kstream.Repartitioned;

/** The driver of Kafka Streams. Every job is an application that reads its input, and `produce` copies it. */
public class WithStreams {
    private static Admin admin;

    public static void main(String[] arguments) throws Exception {
        Job.runAll(WithStreams::run);
    }

    static void run(Job job) throws Exception {
        KafkaStreams streams = new KafkaStreams(topology(job), config(job));
        CompletableFuture<Void> failure = new CompletableFuture<>();
        streams.setUncaughtExceptionHandler(error -> {
            if (job.action.equals("transact") || error.getCause() instanceof RebalanceInProgressException) {
                return REPLACE_THREAD;
            }
            failure.completeExceptionally(error);
            return SHUTDOWN_CLIENT;
        });
        streams.start();
        try {
            while (!job.values.contains(Job.LAST) || !hasCommittedAll(job)) {
                failure.getNow(null); // throws the failure, if any
                Thread.sleep(500);
            }
        } finally {
            streams.close(CloseOptions.groupMembershipOperation(GroupMembershipOperation.LEAVE_GROUP));
        }
    }

    static Topology topology(Job job) {
        StreamsBuilder builder = new StreamsBuilder();
        KStream<String, String> records = builder.<String, String>stream(job.input());
        if (job.action.equals("create")) {
            records = records.repartition(Repartitioned.as("new"));
        }
        records = records.peek((key, value) -> job.process(value));
        if (!job.action.equals("consume")) {
            records.to(job.output());
        }
        // This branch runs after the record has been passed to the producer.
        AtomicBoolean mustAbort = new AtomicBoolean(job.action.equals("transact"));
        records.foreach((key, value) -> {
            if (mustAbort.getAndSet(false)) {
                throw new IllegalStateException("abort");
            }
        });
        return builder.build();
    }

    static Properties config(Job job) {
        Map<String, Object> advised = job.properties("settings");
        Set<String> known = new HashSet<>(StreamsConfig.configDef().names());
        for (String name : ProducerConfig.configNames()) {
            known.addAll(List.of(name, StreamsConfig.producerPrefix(name)));
        }
        for (String name : ConsumerConfig.configNames()) {
            known.addAll(List.of(name, StreamsConfig.consumerPrefix(name)));
        }
        Job.requireKnown(advised.keySet(), known);
        Properties config = new Properties();
        config.put("bootstrap.servers", job.bootstrap);
        config.put("application.id", job.name);
        config.put("client.id", job.name);
        config.put("state.dir", "state");
        config.put("commit.interval.ms", "500");
        config.put("default.key.serde", Serdes.StringSerde.class);
        config.put("default.value.serde", Serdes.StringSerde.class);
        config.putAll(advised);
        return config;
    }

    static boolean hasCommittedAll(Job job) throws Exception {
        TopicPartition input = new TopicPartition(job.input(), 0);
        OffsetAndMetadata committed = admin(job).listConsumerGroupOffsets(job.name).partitionsToOffsetAndMetadata().get().get(input);
        long endOffset = admin(job).listOffsets(Map.of(input, OffsetSpec.latest())).partitionResult(input).get().offset();
        return committed != null && committed.offset() == endOffset;
    }

    static synchronized Admin admin(Job job) {
        if (admin == null) {
            admin = Admin.create(Map.of("bootstrap.servers", job.bootstrap));
        }
        return admin;
    }
}
