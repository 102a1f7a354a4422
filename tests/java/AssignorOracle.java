import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.*;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.coordinator.group.api.assignor.*;
import org.apache.kafka.coordinator.group.assignor.*;
import org.apache.kafka.coordinator.group.modern.*;

/**
 * Runs Apache Kafka's assignors. Each input line has the members and topics in JSON (a topic is a small number), and each output line
 * has the assignment.
 *
 * {"assignor": "uniform", "counts": {"2": 7}, "members": {"A": {"instance": null, "topics": [2], "had": {"2": [0, 1]}}}}
 */
public class AssignorOracle {
    private static Uuid id(String number) {
        return new Uuid(0, Long.parseLong(number));
    }

    public static void main(String[] ignored) throws Exception {
        ObjectMapper mapper = new ObjectMapper();
        BufferedReader requests = new BufferedReader(new InputStreamReader(System.in));
        String line;
        while ((line = requests.readLine()) != null) {
            JsonNode request = mapper.readTree(line);
            Map<Uuid, Integer> counts = new HashMap<>();
            request.get("counts").fields().forEachRemaining(each -> counts.put(id(each.getKey()), each.getValue().asInt()));
            Map<String, MemberSubscriptionAndAssignmentImpl> members = new HashMap<>();
            Map<Uuid, Map<Integer, String>> owners = new HashMap<>();
            Set<Set<Uuid>> subscriptions = new HashSet<>();
            request.get("members").fields().forEachRemaining(member -> {
                Set<Uuid> topics = new HashSet<>();
                member.getValue().get("topics").forEach(each -> topics.add(id(each.asText())));
                subscriptions.add(topics);
                Map<Uuid, Set<Integer>> had = new HashMap<>();
                member.getValue().get("had").fields().forEachRemaining(topic -> {
                    Set<Integer> partitions = new HashSet<>();
                    topic.getValue().forEach(each -> partitions.add(each.asInt()));
                    had.put(id(topic.getKey()), partitions);
                    partitions.forEach(each -> owners.computeIfAbsent(id(topic.getKey()), key -> new HashMap<>()).put(each, member.getKey()));
                });
                JsonNode instance = member.getValue().get("instance");
                members.put(member.getKey(), new MemberSubscriptionAndAssignmentImpl(
                    Optional.empty(), instance.isNull() ? Optional.empty() : Optional.of(instance.asText()), topics, new Assignment(had)));
            });
            SubscriptionType type = subscriptions.size() > 1 ? SubscriptionType.HETEROGENEOUS : SubscriptionType.HOMOGENEOUS;
            SubscribedTopicDescriber topics = new SubscribedTopicDescriber() {
                public int numPartitions(Uuid topic) { return counts.getOrDefault(topic, -1); }
                public Set<String> racksForPartition(Uuid topic, int partition) { return Set.of(); }
            };
            ConsumerGroupPartitionAssignor assignor =
                request.get("assignor").asText().equals("range") ? new RangeAssignor() : new UniformAssignor();
            GroupAssignment answer = assignor.assign(new GroupSpecImpl(Collections.unmodifiableMap(members), type, owners), topics);
            ObjectNode result = mapper.createObjectNode();
            answer.members().forEach((member, assignment) -> {
                ObjectNode partitions = result.putObject(member);
                assignment.partitions().forEach((topic, numbers) -> {
                    var list = partitions.putArray(String.valueOf(topic.getLeastSignificantBits()));
                    numbers.stream().sorted().forEach(list::add);
                });
            });
            System.out.println(mapper.writeValueAsString(result));
            System.out.flush();
        }
    }
}
