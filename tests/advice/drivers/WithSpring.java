import java.time.Duration;
import java.util.*;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.ProducerConfig;
import org.apache.kafka.common.TopicPartition;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.boot.context.properties.bind.*;
import org.springframework.boot.context.properties.bind.handler.NoUnboundElementsBindHandler;
import org.springframework.boot.kafka.autoconfigure.*;
import org.springframework.context.ApplicationContextInitializer;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.event.EventListener;
import org.springframework.context.support.GenericApplicationContext;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.config.TopicBuilder;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.event.ListenerContainerIdleEvent;
import org.springframework.kafka.listener.*;
import org.springframework.util.backoff.FixedBackOff;

/** The driver of Spring Boot with Spring for Apache Kafka. Every job is an application context with the advised properties. */
public class WithSpring {
    /** More than the ten attempts after which the default error handler skips a record. */
    private static final int ATTEMPTS = 12;

    @Configuration(proxyBeanMethods = false)
    @ImportAutoConfiguration(KafkaAutoConfiguration.class)
    static class Application {}

    /** Processes the records of a job, and completes `done` when the job has finished or failed for good. */
    public static class Listener {
        private final Job job;
        private final CompletableFuture<Void> done;
        private final KafkaTemplate<String, String> template;
        private final AtomicBoolean mustAbort;
        private int failures;
        private volatile boolean isAtEnd;

        Listener(Job job, CompletableFuture<Void> done, KafkaTemplate<String, String> template) {
            this.job = job;
            this.done = done;
            this.template = template;
            this.mustAbort = new AtomicBoolean(job.action.equals("transact"));
        }

        @KafkaListener(topics = "${input}")
        public void listen(String value) {
            try {
                if (job.action.equals("copy") || job.action.equals("transact")) {
                    template.send(job.output(), "key", value).join();
                }
                if (mustAbort.getAndSet(false)) {
                    throw new IllegalStateException("abort");
                }
                job.process(value);
                isAtEnd = value.equals(Job.LAST);
            } catch (RuntimeException error) {
                if (++failures == ATTEMPTS) {
                    done.completeExceptionally(error);
                }
                throw error;
            }
        }

        @EventListener
        public void onIdle(ListenerContainerIdleEvent event) {
            TopicPartition input = new TopicPartition(job.input(), 0);
            if (isAtEnd && event.getConsumer().assignment().contains(input)) {
                OffsetAndMetadata committed = event.getConsumer().committed(Set.of(input)).get(input);
                if (committed != null && committed.offset() == event.getConsumer().endOffsets(Set.of(input)).get(input)) {
                    done.complete(null);
                }
            }
        }
    }

    public static void main(String[] arguments) throws Exception {
        Job.runAll(WithSpring::run);
    }

    static void run(Job job) throws Exception {
        CompletableFuture<Void> done = new CompletableFuture<>();
        ConfigurableApplicationContext context = start(job, done);
        try {
            requireKnownSettings(context);
            switch (job.action) {
                case "produce" -> produce(job, templateOf(context));
                case "create" -> {} // The context has created the topic.
                default -> done.get();
            }
        } finally {
            context.close();
        }
    }

    /** Starts one context at a time, because Spring Boot initializes the logging of the whole JVM each time. */
    static synchronized ConfigurableApplicationContext start(Job job, CompletableFuture<Void> done) {
        Map<String, Object> properties = job.properties("settings");
        properties.put("input", job.input());
        properties.put("spring.main.banner-mode", "off");
        properties.put("logging.level.org.apache.kafka", "warn");
        properties.put("spring.kafka.bootstrap-servers", job.bootstrap);
        properties.put("spring.kafka.client-id", job.name);
        properties.put("spring.kafka.consumer.group-id", job.name);
        properties.put("spring.kafka.listener.poll-timeout", Duration.ofMillis(500).toString());
        properties.put("spring.kafka.listener.idle-event-interval", Duration.ofMillis(500).toString());
        ApplicationContextInitializer<GenericApplicationContext> beans = context -> declareBeans(job, done, context);
        return new SpringApplicationBuilder(Application.class).properties(properties).initializers(beans).run();
    }

    static void declareBeans(Job job, CompletableFuture<Void> done, GenericApplicationContext context) {
        if (job.action.equals("create")) {
            String name = job.name + "-new";
            int partitions = 1;
            context.registerBean(NewTopic.class, () -> TopicBuilder.name(name).partitions(partitions).replicas(3).build());
        } else if (!job.action.equals("produce")) {
            context.registerBean(Listener.class, () -> new Listener(job, done, templateOf(context)));
            // In a transaction, an error handler would run before the rollback, and keep the output of the failed attempt.
            if (!job.action.equals("transact")) {
                context.registerBean(CommonErrorHandler.class, WithSpring::errorHandler);
            }
        }
    }

    static CommonErrorHandler errorHandler() {
        return new DefaultErrorHandler(new FixedBackOff(1000, FixedBackOff.UNLIMITED_ATTEMPTS));
    }

    static void produce(Job job, KafkaTemplate<String, String> template) throws InterruptedException {
        List<CompletableFuture<?>> futures = new ArrayList<>();
        for (String value : Job.VALUES) {
            futures.add(template.send(job.output(), "key", value));
            Thread.sleep(Job.BATCH_GAP_MS);
        }
        futures.forEach(CompletableFuture::join);
    }

    /** Fails for a property that Spring Boot does not bind, or that it passes to a client which does not know it. */
    static void requireKnownSettings(ConfigurableApplicationContext context) {
        BindHandler strict = new NoUnboundElementsBindHandler(BindHandler.DEFAULT);
        KafkaProperties bound = Binder.get(context.getEnvironment()).bind("spring.kafka", Bindable.of(KafkaProperties.class), strict).get();
        Job.requireKnown(bound.buildProducerProperties().keySet(), ProducerConfig.configNames());
        Job.requireKnown(bound.buildConsumerProperties().keySet(), ConsumerConfig.configNames());
    }

    @SuppressWarnings("unchecked")
    static KafkaTemplate<String, String> templateOf(ConfigurableApplicationContext context) {
        return context.getBean(KafkaTemplate.class);
    }
}
