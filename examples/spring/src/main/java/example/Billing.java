package example;

import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.atomic.AtomicLong;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.annotation.RetryableTopic;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.RestController;
import tools.jackson.databind.json.JsonMapper;

/**
 * Writes an invoice for each order. An order that fails is retried from a retry topic,
 * and in the end goes to orders-dlt.
 */
@SpringBootApplication
@RestController
public class Billing {
    private static final boolean MISTAKE = "1".equals(System.getenv("MISTAKE"));

    record Order(long order, String customer, long cents) {}

    record Invoice(long order, long cents, long taxCents) {}

    private final KafkaTemplate<String, String> kafka;
    private final JsonMapper json;
    private final AtomicLong invoiceCount = new AtomicLong();

    Billing(KafkaTemplate<String, String> kafka, JsonMapper json) {
        this.kafka = kafka;
        this.json = json;
    }

    public static void main(String[] arguments) {
        SpringApplication.run(Billing.class, arguments);
    }

    @RetryableTopic(exclude = IllegalArgumentException.class)
    @KafkaListener(topics = "orders")
    void bill(String message) {
        Order order = json.readValue(message, Order.class);
        if (order.cents() <= 0) {
            throw new IllegalArgumentException(
                "order " + order.order() + " has no amount"
            );
        }
        Invoice invoice = new Invoice(order.order(), order.cents(), taxOf(order));
        var sent = kafka.send(
            "invoices",
            order.customer(),
            json.writeValueAsString(invoice)
        );
        if (!MISTAKE) {
            // Spring commits the order's offset after this method returns, so the
            // invoice must be acknowledged by then.
            sent.join();
        }
        invoiceCount.incrementAndGet();
    }

    @GetMapping("/invoices/count")
    long invoiceCount() {
        return invoiceCount.get();
    }

    /** Stands for a call to another service, which sometimes times out. */
    private static long taxOf(Order order) {
        if (ThreadLocalRandom.current().nextInt(20) == 0) {
            throw new IllegalStateException("the tax service did not respond");
        }
        return order.cents() / 10;
    }
}
