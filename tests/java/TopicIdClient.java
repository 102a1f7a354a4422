// Uses the features of the Java clients that look topics up by id, and removes a member of the consumer protocol from its group.
// Each step prints one line.
//
//   TopicIdClient BOOTSTRAP TOPIC

import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.DescribeConfigsOptions;
import org.apache.kafka.clients.admin.RemoveMembersFromConsumerGroupOptions;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.SubscriptionPattern;
import org.apache.kafka.common.TopicCollection;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.StringDeserializer;

public class TopicIdClient {
    public static void main(String[] arguments) throws Exception {
        String bootstrap = arguments[0], topic = arguments[1], group = topic;
        try (Admin admin = Admin.create(Map.of("bootstrap.servers", bootstrap))) {
            Uuid id = admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic).topicId();
            System.out.println("by id: " + describe(admin, id));
            System.out.println("unknown id: " + describe(admin, Uuid.randomUuid()));

            var resource = new ConfigResource(ConfigResource.Type.TOPIC, topic);
            var configs = admin.describeConfigs(List.of(resource), new DescribeConfigsOptions().includeDocumentation(true)).all().get();
            System.out.println("documented: " + (configs.get(resource).get("retention.ms").documentation() != null));

            Map<String, Object> settings = Map.of(
                "bootstrap.servers", bootstrap, "group.id", group, "group.protocol", "consumer", "auto.offset.reset", "earliest");
            try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
                consumer.subscribe(new SubscriptionPattern(topic + ".*"));
                ConsumerRecords<String, String> records = ConsumerRecords.empty();
                while (records.isEmpty()) {
                    records = consumer.poll(Duration.ofMillis(100));
                }
                System.out.println("consumed: " + records.iterator().next().value());

                admin.removeMembersFromConsumerGroup(group, new RemoveMembersFromConsumerGroupOptions()).all().get();
                System.out.println("members removed");
            }
        }
    }

    private static String describe(Admin admin, Uuid id) throws InterruptedException {
        try {
            return admin.describeTopics(TopicCollection.ofTopicIds(List.of(id))).allTopicIds().get().get(id).name();
        } catch (ExecutionException error) {
            return error.getCause().getClass().getSimpleName();
        }
    }
}
