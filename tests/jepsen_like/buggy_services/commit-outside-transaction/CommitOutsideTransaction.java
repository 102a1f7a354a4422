import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.*;

/**
 * Writes an invoice for each order, in transactions.
 *
 * <p>The bug: the consumer commits the offsets after the transaction, so a crash between the two commits repeats the invoices.
 */
public class CommitOutsideTransaction {
    static final boolean FIXED = "1".equals(System.getenv("FIXED"));
    static final String GROUP = "invoicing";
    static volatile boolean stopping;
    static KafkaConsumer<String, String> consumer;
    static KafkaProducer<String, String> producer;

    public static void main(String[] arguments) throws InterruptedException {
        Thread main = Thread.currentThread();
        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            stopping = true;
            try {
                main.join();
            } catch (InterruptedException ignored) {
                // The JVM exits anyway.
            }
        }));
        consumer = new KafkaConsumer<>(config(Map.of(
            "group.id", GROUP, "enable.auto.commit", false, "auto.offset.reset", "earliest", "isolation.level", "read_committed",
            "max.poll.records", 50, "session.timeout.ms", 6000, "heartbeat.interval.ms", 1000, "default.api.timeout.ms", 5000
        )), new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of("orders"));
        while (!stopping) {
            try {
                if (producer == null) start();
                var orders = consumer.poll(Duration.ofMillis(200));
                if (!orders.isEmpty()) writeInvoices(orders);
            } catch (KafkaException | IllegalStateException error) {
                System.err.println("A new producer continues from the committed offsets after " + error);
                abort();
                Thread.sleep(200);
            }
        }
        if (producer != null) producer.close(Duration.ofSeconds(2));
        consumer.close(CloseOptions.timeout(Duration.ofSeconds(2)));
    }

    static void writeInvoices(ConsumerRecords<String, String> orders) throws InterruptedException {
        producer.beginTransaction();
        for (var order : orders) {
            producer.send(new ProducerRecord<>("invoices", order.key(), "{\"invoice_for\": " + order.value() + "}"));
            Thread.sleep(10); // The rendering of the invoice.
        }
        if (FIXED) producer.sendOffsetsToTransaction(orders.nextOffsets(), consumer.groupMetadata());
        producer.commitTransaction();
        if (!FIXED) consumer.commitSync(orders.nextOffsets());
    }

    /** Creates a producer, which ends its predecessor's transaction, and then rewinds the consumer to the committed offsets. */
    static void start() {
        producer = new KafkaProducer<>(config(Map.of(
            "transactional.id", GROUP + "-" + System.getenv("RAFTKAFKA_INSTANCE"), "max.block.ms", 5000
        )), new StringSerializer(), new StringSerializer());
        producer.initTransactions();
        var committed = consumer.committed(consumer.assignment());
        for (var partition : consumer.assignment()) {
            if (committed.get(partition) == null) consumer.seekToBeginning(List.of(partition));
            else consumer.seek(partition, committed.get(partition));
        }
    }

    static void abort() {
        if (producer == null) return;
        try {
            producer.abortTransaction();
        } catch (KafkaException | IllegalStateException error) {
            System.err.println("The abort failed: " + error);
        }
        producer.close(Duration.ZERO);
        producer = null;
    }

    static Map<String, Object> config(Map<String, Object> own) {
        var config = new HashMap<>(own);
        config.put("bootstrap.servers", System.getenv("KAFKA_BOOTSTRAP_SERVERS"));
        config.put("request.timeout.ms", 5000);
        return config;
    }
}
