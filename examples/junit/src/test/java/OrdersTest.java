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
        process = new ProcessBuilder("raftkafka", "cluster", "disposable", "--api").start();
        String line = process.inputReader().readLine();
        if (line == null) throw new IllegalStateException(new String(process.getErrorStream().readAllBytes()));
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
            assertEquals(0, producer.send(new ProducerRecord<>("orders", "before")).get().offset());
            int crashed = call("POST", "/v1/faults", Map.of("fault", "kill leader:orders:0")).getJSONArray("nodes").getInt(0);
            assertEquals(1, producer.send(new ProducerRecord<>("orders", "after")).get().offset());
            assertNotEquals(crashed, call("GET", "/v1/topics/orders/partitions/0/leader", Map.of()).getInt("node_id"));
        }
    }

    @Test
    void retryAfterALostResponseIsNotStoredTwice() throws Exception {
        call("POST", "/v1/topics", Map.of("name", "payments"));
        int fault = call("POST", "/v1/drop-response", Map.of("api", "Produce")).getInt("id");
        try (var producer = producer()) {
            // With enable.idempotence=false, the retry would get offset 1.
            assertEquals(0, producer.send(new ProducerRecord<>("payments", "once")).get().offset());
        }
        assertEquals(1, call("GET", "/v1/faults/" + fault, Map.of()).getInt("count"));
    }

    static KafkaProducer<String, String> producer() {
        Map<String, Object> config = Map.of("bootstrap.servers", cluster.getString("bootstrap_servers"));
        return new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
    }

    static JSONObject call(String method, String path, Map<String, Object> body) throws Exception {
        var request = HttpRequest.newBuilder(URI.create(cluster.getString("api_url") + path))
                .header("Authorization", "Bearer " + cluster.getString("api_token"))
                .method(method, body.isEmpty()
                        ? HttpRequest.BodyPublishers.noBody()
                        : HttpRequest.BodyPublishers.ofString(new JSONObject(body).toString()));
        var response = HTTP.send(request.build(), HttpResponse.BodyHandlers.ofString());
        assertEquals(200, response.statusCode(), response.body());
        return new JSONObject(response.body());
    }
}
