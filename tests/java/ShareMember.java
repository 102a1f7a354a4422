// A member of a share group. It prints one line for each record that it receives and for each acknowledgement result. It runs until it
// is killed, or closes the consumer when its standard input ends.
//
//   ShareMember BOOTSTRAP GROUP TOPIC NAME PAUSE_MS RELEASED_SHARE
//
//   MS got PARTITION OFFSET DELIVERY_COUNT VALUE     MS released PARTITION OFFSET
//   MS accepted PARTITION OFFSET                     MS failed PARTITION OFFSET ERROR
//
// "accepted" means that the broker confirmed an acknowledgement, so it is also printed after a release.

import java.time.Duration;
import java.util.List;
import java.util.Properties;
import java.util.Random;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

public class ShareMember {
    public static void main(String[] arguments) throws Exception {
        Properties settings = new Properties();
        settings.put("bootstrap.servers", arguments[0]);
        settings.put("group.id", arguments[1]);
        settings.put("client.id", arguments[3]);
        settings.put("share.acknowledgement.mode", "explicit");
        int pauseMs = Integer.parseInt(arguments[4]);
        double releasedShare = Double.parseDouble(arguments[5]);
        Random random = new Random(arguments[3].hashCode());
        try (KafkaShareConsumer<String, String> consumer =
                new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.setAcknowledgementCommitCallback((offsets, error) -> offsets.forEach((partition, numbers) -> {
                for (long offset : numbers) {
                    String where = partition.partition() + " " + offset;
                    say(error == null ? "accepted " + where : "failed " + where + " " + error.getClass().getSimpleName());
                }
            }));
            consumer.subscribe(List.of(arguments[2]));
            while (System.in.available() == 0) {
                for (ConsumerRecord<String, String> record : consumer.poll(Duration.ofMillis(200))) {
                    int count = record.deliveryCount().orElse((short) 0);
                    say("got " + record.partition() + " " + record.offset() + " " + count + " " + record.value());
                    boolean releases = count < 3 && random.nextDouble() < releasedShare;
                    consumer.acknowledge(record, releases ? AcknowledgeType.RELEASE : AcknowledgeType.ACCEPT);
                    if (releases) {
                        say("released " + record.partition() + " " + record.offset());
                    }
                }
                Thread.sleep(pauseMs);
            }
        }
        say("closed");
    }

    private static synchronized void say(String line) {
        System.out.println(System.currentTimeMillis() + " " + line);
    }
}
