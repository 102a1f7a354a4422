import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotEquals;

import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;
import org.json.JSONObject;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;

class OrdersTest {
    static final HttpClient HTTP = HttpClient.newHttpClient();
    static Process process;
    static JSONObject cluster;

    @BeforeAll
    static void startCluster() throws Exception {
        String[] command = {"raftkafka", "cluster", "disposable", "--api"};
        process = new ProcessBuilder(command).start();
        String line = process.inputReader().readLine();
        if (line == null) {
            String errors = new String(process.getErrorStream().readAllBytes());
            throw new IllegalStateException(errors);
        }
        cluster = new JSONObject(line);
    }

    @AfterEach
    void removeFaults() throws Exception {
        call("POST", "/v1/restore", Map.of());
    }

    @AfterAll
    static void deleteCluster() throws Exception {
        process.destroy(); // The cluster is also deleted if this JVM is killed.
        process.waitFor();
    }

    @Test
    void producerSurvivesACrashOfTheLeader() throws Exception {
        call("POST", "/v1/topics", Map.of("name", "orders"));
        try (var producer = producer()) {
            assertEquals(0, send(producer, "orders", "before"));
            String fault = "kill leader:orders:0";
            var crash = call("POST", "/v1/faults", Map.of("fault", fault));
            int crashed = crash.getJSONArray("nodes").getInt(0);
            assertEquals(1, send(producer, "orders", "after"));
            var leader = call("GET", "/v1/topics/orders/partitions/0/leader", Map.of());
            assertNotEquals(crashed, leader.getInt("node_id"));
        }
    }

    @Test
    void retryAfterALostResponseIsNotStoredTwice() throws Exception {
        call("POST", "/v1/topics", Map.of("name", "payments"));
        var fault = call("POST", "/v1/drop-response", Map.of("api", "Produce"));
        try (var producer = producer()) {
            // With enable.idempotence=false, the retry would get offset 1.
            assertEquals(0, send(producer, "payments", "once"));
        }
        var state = call("GET", "/v1/faults/" + fault.getInt("id"), Map.of());
        assertEquals(1, state.getInt("count"));
    }

    static KafkaProducer<String, String> producer() {
        String brokers = cluster.getString("bootstrap_servers");
        Map<String, Object> config = Map.of("bootstrap.servers", brokers);
        var serializer = new StringSerializer();
        return new KafkaProducer<>(config, serializer, serializer);
    }

    /** Sends a record, and returns its offset. */
    static long send(KafkaProducer<String, String> producer, String topic, String value)
        throws Exception {
        return producer.send(new ProducerRecord<>(topic, value)).get().offset();
    }

    static JSONObject call(String method, String path, Map<String, Object> body)
        throws Exception {
        var uri = URI.create(cluster.getString("api_url") + path);
        var content = body.isEmpty()
            ? HttpRequest.BodyPublishers.noBody()
            : HttpRequest.BodyPublishers.ofString(new JSONObject(body).toString());
        var request = HttpRequest.newBuilder(uri)
            .header("Authorization", "Bearer " + cluster.getString("api_token"))
            .method(method, content);
        var response = HTTP.send(request.build(), HttpResponse.BodyHandlers.ofString());
        assertEquals(200, response.statusCode(), response.body());
        return new JSONObject(response.body());
    }
}
