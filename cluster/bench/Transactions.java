import java.time.Duration;
import java.util.*;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;

/**
 * Measures transactions with the Java client, which gets a new epoch for each transaction (KIP-890), as `transactions.py` does with
 * librdkafka: BOOTSTRAP TOPIC SECONDS COMMITS. Prints the sequential transactions per second, and the median milliseconds from a
 * commit to its first record at a read_committed consumer.
 */
public class Transactions {
    private static final int PARTITIONS = 3;
    private static final int RECORDS = 10;
    private static final int WARM_UP = 50;
    private static final long TIMEOUT_NS = 30_000_000_000L;

    private static void write(Producer<Integer, byte[]> producer, String topic, int number) {
        producer.beginTransaction();
        for (int record = 0; record < RECORDS; record++) {
            producer.send(new ProducerRecord<>(topic, record % PARTITIONS, number, new byte[100]));
        }
    }

    private static double transactionsASecond(Producer<Integer, byte[]> producer, String topic, double seconds) {
        for (int number = 0; number < WARM_UP; number++) {
            write(producer, topic, -1);
            producer.commitTransaction();
        }
        int count = 0;
        long begin = System.nanoTime();
        while (System.nanoTime() - begin < seconds * 1e9) {
            write(producer, topic, -1);
            producer.commitTransaction();
            count++;
        }
        return count / ((System.nanoTime() - begin) / 1e9);
    }

    private static double commitToReaderMs(Producer<Integer, byte[]> producer, Map<Integer, Long> arrived, String topic, int commits)
            throws InterruptedException {
        double[] taken = new double[commits];
        for (int number = -WARM_UP; number < commits; number++) {
            int key = number + WARM_UP;
            write(producer, topic, key);
            producer.flush();
            long asked = System.nanoTime();
            producer.commitTransaction();
            while (!arrived.containsKey(key)) {
                if (System.nanoTime() - asked > TIMEOUT_NS) throw new IllegalStateException("no reader saw a committed record");
                Thread.sleep(0, 500_000);
            }
            if (number >= 0) taken[number] = (arrived.get(key) - asked) / 1e6;
        }
        Arrays.sort(taken);
        return taken[commits / 2];
    }

    private static void read(Consumer<Integer, byte[]> consumer, Map<Integer, Long> arrived) {
        while (!Thread.interrupted()) {
            for (ConsumerRecord<Integer, byte[]> record : consumer.poll(Duration.ofMillis(100))) {
                if (record.key() >= 0) arrived.putIfAbsent(record.key(), System.nanoTime());
            }
        }
    }

    public static void main(String[] arguments) throws Exception {
        String topic = arguments[1];
        Map<String, Object> settings = Map.of("bootstrap.servers", arguments[0]);
        Map<String, Object> writing = new HashMap<>(settings);
        writing.putAll(Map.of("transactional.id", topic, "linger.ms", 0));
        Map<String, Object> reading = new HashMap<>(settings);
        reading.putAll(Map.of("isolation.level", "read_committed", "auto.offset.reset", "latest"));
        try (Producer<Integer, byte[]> producer = new KafkaProducer<>(writing, new IntegerSerializer(), new ByteArraySerializer())) {
            producer.initTransactions();
            System.out.println(transactionsASecond(producer, topic, Double.parseDouble(arguments[2])));
            Consumer<Integer, byte[]> consumer = new KafkaConsumer<>(reading, new IntegerDeserializer(), new ByteArrayDeserializer());
            List<TopicPartition> partitions = new ArrayList<>();
            for (int partition = 0; partition < PARTITIONS; partition++) partitions.add(new TopicPartition(topic, partition));
            consumer.assign(partitions);
            for (TopicPartition partition : partitions) consumer.position(partition); // else it would begin behind the first commits
            Map<Integer, Long> arrived = new ConcurrentHashMap<>();
            Thread reader = new Thread(() -> read(consumer, arrived));
            reader.setDaemon(true);
            reader.start();
            System.out.println(commitToReaderMs(producer, arrived, topic, Integer.parseInt(arguments[3])));
        }
        System.exit(0);
    }
}
