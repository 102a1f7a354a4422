package example;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Comparator;
import java.util.Optional;
import java.util.stream.Stream;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.connector.kafka.source.enumerator.initializer.OffsetsInitializer;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/** Writes one invoice for each order. */
public class Invoices {
    private static final boolean MISTAKE = "1".equals(System.getenv("MISTAKE"));
    private static final String CHECKPOINT_PREFIX = "chk-";

    public static void main(String[] arguments) throws Exception {
        String brokers = System.getenv("KAFKA_BOOTSTRAP_SERVERS");
        Path checkpoints = Path.of(System.getenv("CHECKPOINT_DIR"));

        Configuration config = new Configuration();
        config.setString("execution.checkpointing.interval", "1 s");
        config.setString("execution.checkpointing.dir", checkpoints.toUri().toString());
        config.setString(
            "execution.checkpointing.externalized-checkpoint-retention",
            "RETAIN_ON_CANCELLATION"
        );
        config.setString("rest.bind-address", "127.0.0.1");
        config.setString("jobmanager.bind-host", "127.0.0.1");
        latestCheckpoint(checkpoints).ifPresent(path ->
            config.setString("execution.state-recovery.path", path.toUri().toString())
        );

        KafkaSource<String> orders = KafkaSource.<String>builder()
            .setBootstrapServers(brokers)
            .setTopics("orders")
            .setGroupId("invoices")
            .setStartingOffsets(OffsetsInitializer.earliest())
            .setValueOnlyDeserializer(new SimpleStringSchema())
            .build();
        KafkaSink<String> invoices = KafkaSink.<String>builder()
            .setBootstrapServers(brokers)
            .setRecordSerializer(
                KafkaRecordSerializationSchema.builder()
                    .setTopic("invoices")
                    .setValueSerializationSchema(new SimpleStringSchema())
                    .build()
            )
            .setDeliveryGuarantee(
                MISTAKE
                    ? DeliveryGuarantee.AT_LEAST_ONCE
                    : DeliveryGuarantee.EXACTLY_ONCE
            )
            .setTransactionalIdPrefix("invoices")
            // Flink's default of one hour exceeds the brokers'
            // transaction.max.timeout.ms.
            .setProperty("transaction.timeout.ms", "600000")
            // After a restart, the sink hangs for good if its first commit times out.
            .setProperty("max.block.ms", "600000")
            .build();

        StreamExecutionEnvironment flink =
            StreamExecutionEnvironment.createLocalEnvironment(1, config);
        flink
            .fromSource(orders, WatermarkStrategy.noWatermarks(), "orders")
            .uid("orders")
            .map(order -> "{\"invoice\": " + order + "}")
            .sinkTo(invoices)
            .uid("invoices");
        flink.execute("invoices");
    }

    /**
     * Returns the complete checkpoint with the highest number. Each start of the job
     * has a folder of its own.
     */
    private static Optional<Path> latestCheckpoint(Path checkpoints)
        throws IOException {
        try (Stream<Path> files = Files.walk(checkpoints)) {
            return files
                .filter(file -> file.endsWith("_metadata"))
                .map(Path::getParent)
                .max(Comparator.comparingLong(Invoices::numberOf));
        }
    }

    private static long numberOf(Path checkpoint) {
        return Long.parseLong(
            checkpoint.getFileName().toString().substring(CHECKPOINT_PREFIX.length())
        );
    }
}
