package example;

import com.fasterxml.jackson.databind.JsonNode;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.LongDeserializer;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * Checks that the last balance of each account is the sum of its payments. A payment
 * with an unknown outcome may count or not.
 */
public class Verify {
    public static void main(String[] arguments) throws IOException {
        Map<String, Long> accepted = sumByAccount(System.getenv("RAFTKAFKA_ACCEPTED"));
        Map<String, Long> uncertain = sumByAccount(
            System.getenv("RAFTKAFKA_UNCERTAIN")
        );
        Map<String, Long> balances = lastBalances();
        boolean isCorrect = true;
        for (String account : accepted.keySet()) {
            long least = accepted.get(account);
            long most = least + uncertain.getOrDefault(account, 0L);
            long balance = balances.getOrDefault(account, 0L);
            if (balance < least || balance > most) {
                System.out.printf(
                    "The balance of %s is %d, but its payments add up to %d.%n",
                    account,
                    balance,
                    least
                );
                isCorrect = false;
            }
        }
        System.exit(isCorrect ? 0 : 1);
    }

    private static Map<String, Long> sumByAccount(String file) throws IOException {
        Map<String, Long> sums = new TreeMap<>();
        for (String line : Files.readAllLines(Path.of(file))) {
            JsonNode input = Balances.JSON.readTree(line);
            sums.merge(
                input.get("key").asText(),
                Balances.centsOf(input.get("value").asText()),
                Long::sum
            );
        }
        return sums;
    }

    private static Map<String, Long> lastBalances() {
        Map<String, Object> config = Map.of(
            "bootstrap.servers", System.getenv("KAFKA_BOOTSTRAP_SERVERS"),
            "isolation.level", "read_committed"
        );
        Map<String, Long> balances = new TreeMap<>();
        var keys = new StringDeserializer();
        var values = new LongDeserializer();
        try (var consumer = new KafkaConsumer<>(config, keys, values)) {
            List<TopicPartition> partitions = consumer
                .partitionsFor("balances")
                .stream()
                .map(info -> new TopicPartition(info.topic(), info.partition()))
                .toList();
            consumer.assign(partitions);
            consumer.seekToBeginning(partitions);
            Map<TopicPartition, Long> ends = consumer.endOffsets(partitions);
            for (TopicPartition partition : partitions) {
                while (consumer.position(partition) < ends.get(partition)) {
                    for (var record : consumer.poll(Duration.ofMillis(200))) {
                        balances.put(record.key(), record.value());
                    }
                }
            }
        }
        return balances;
    }
}
