package example;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.boot.testcontainers.service.connection.ServiceConnection;
import org.springframework.context.annotation.Configuration;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.core.KafkaTemplate;
import org.testcontainers.junit.jupiter.Container;
import org.testcontainers.junit.jupiter.Testcontainers;
import org.testcontainers.kafka.KafkaContainer;
import org.testcontainers.utility.DockerImageName;

/** A Spring Boot application finds the broker through the annotation alone. */
@SpringBootTest(properties = "spring.kafka.consumer.auto-offset-reset=earliest")
@Testcontainers
class ServiceConnectionTest {
    @Container
    @ServiceConnection
    static KafkaContainer kafka = new KafkaContainer(
        DockerImageName.parse(System.getProperty("image")).asCompatibleSubstituteFor("apache/kafka"));

    static final CompletableFuture<String> received = new CompletableFuture<>();

    @Configuration
    @EnableAutoConfiguration
    static class Application {
        @KafkaListener(topics = "orders", groupId = "test")
        void listen(String value) {
            received.complete(value);
        }
    }

    @Test
    void listenerReceivesTheRecord(@Autowired KafkaTemplate<String, String> template) throws Exception {
        template.send("orders", "first").get();
        assertEquals("first", received.get(60, TimeUnit.SECONDS));
    }
}
