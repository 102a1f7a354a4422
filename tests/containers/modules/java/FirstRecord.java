package example;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.testcontainers.DockerClientFactory;
import org.testcontainers.containers.GenericContainer;
import org.testcontainers.containers.Network;
import org.testcontainers.kafka.ConfluentKafkaContainer;
import org.testcontainers.kafka.KafkaContainer;
import org.testcontainers.utility.DockerImageName;

/** Starts the image with one of the three classes of Testcontainers, and produces and consumes a record. */
public class FirstRecord {
    @SuppressWarnings("deprecation")
    public static void main(String[] arguments) throws Exception {
        var asApache = DockerImageName.parse(arguments[0]).asCompatibleSubstituteFor("apache/kafka");
        var asConfluent = DockerImageName.parse(arguments[0]).asCompatibleSubstituteFor("confluentinc/cp-kafka");
        switch (arguments[1]) {
            case "kraft" -> run(new KafkaContainer(asApache), 9092);
            case "extra-listener" -> {
                try (var network = Network.newNetwork()) {
                    run(new KafkaContainer(asApache).withNetwork(network).withListener("kafka:19092"), 9092);
                }
            }
            case "confluent" -> run(new ConfluentKafkaContainer(asConfluent), 9092);
            case "deprecated" -> run(new org.testcontainers.containers.KafkaContainer(asConfluent).withKraft(), 9093);
            case "zookeeper" -> run(new org.testcontainers.containers.KafkaContainer(asConfluent), 9093);
            default -> throw new IllegalArgumentException(arguments[1]);
        }
    }

    private static void run(GenericContainer<?> container, int port) throws Exception {
        DockerClientFactory.instance().client(); // The search for the engine is not part of the container's start.
        long began = System.nanoTime();
        try (container) {
            container.start();
            String address = container.getHost() + ":" + container.getMappedPort(port);
            try (var producer = new KafkaProducer<>(Map.of("bootstrap.servers", address), new StringSerializer(), new StringSerializer())) {
                producer.send(new ProducerRecord<>("orders", "first")).get();
            }
            System.out.printf(java.util.Locale.ROOT, "first record after %.2f s%n", (System.nanoTime() - began) / 1e9);

            Map<String, Object> config = Map.of("bootstrap.servers", address, "group.id", "test", "auto.offset.reset", "earliest");
            try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
                consumer.subscribe(List.of("orders"));
                System.out.println("consumed " + consumer.poll(Duration.ofSeconds(60)).iterator().next().value());
            }
        }
    }
}
