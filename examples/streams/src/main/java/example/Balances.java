package example;

import com.fasterxml.jackson.core.JsonProcessingException;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.UncheckedIOException;
import java.util.Properties;
import java.util.concurrent.CountDownLatch;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Produced;

/**
 * Adds up the payments of each account in a state store, and writes every new balance
 * to the topic "balances".
 */
public class Balances {
    private static final boolean MISTAKE = "1".equals(System.getenv("MISTAKE"));
    static final ObjectMapper JSON = new ObjectMapper();

    public static void main(String[] arguments) throws InterruptedException {
        Properties config = new Properties();
        config.put(StreamsConfig.APPLICATION_ID_CONFIG, "balances");
        config.put(
            StreamsConfig.BOOTSTRAP_SERVERS_CONFIG,
            System.getenv("KAFKA_BOOTSTRAP_SERVERS")
        );
        config.put(StreamsConfig.STATE_DIR_CONFIG, System.getenv("STATE_DIR"));
        // Streams has four clients, which wait for a hung broker one after another.
        config.put(StreamsConfig.REQUEST_TIMEOUT_MS_CONFIG, 10_000);
        // With the default of 50 ms, the restore consumer can keep reconnecting to
        // that broker for minutes.
        config.put(StreamsConfig.RECONNECT_BACKOFF_MS_CONFIG, 1_000);
        if (!MISTAKE) {
            // With the default, at_least_once, a payment that is processed again after
            // a crash is added again.
            config.put(
                StreamsConfig.PROCESSING_GUARANTEE_CONFIG,
                StreamsConfig.EXACTLY_ONCE_V2
            );
        }

        StreamsBuilder builder = new StreamsBuilder();
        builder
            .stream("payments", Consumed.with(Serdes.String(), Serdes.String()))
            .groupByKey()
            .aggregate(
                () -> 0L,
                (account, payment, balance) -> balance + centsOf(payment),
                Materialized.with(Serdes.String(), Serdes.Long())
            )
            .toStream()
            .to("balances", Produced.with(Serdes.String(), Serdes.Long()));

        KafkaStreams streams = new KafkaStreams(builder.build(), config);
        // A transaction times out if a broker hangs for 10 s. Its commit then fails,
        // which by default shuts the whole application down.
        streams.setUncaughtExceptionHandler(error ->
            StreamThreadExceptionResponse.REPLACE_THREAD
        );
        CountDownLatch failed = new CountDownLatch(1);
        streams.setStateListener((state, previous) -> {
            if (state == KafkaStreams.State.ERROR) {
                failed.countDown();
            }
        });
        Runtime.getRuntime().addShutdownHook(new Thread(streams::close));
        streams.start();
        failed.await();
        System.exit(1);
    }

    static long centsOf(String payment) {
        try {
            return JSON.readTree(payment).get("cents").asLong();
        } catch (JsonProcessingException error) {
            throw new UncheckedIOException(error);
        }
    }
}
