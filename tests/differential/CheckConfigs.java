import java.io.StringReader;
import java.util.Properties;
import kafka.server.KafkaConfig;
import org.apache.kafka.storage.internals.log.LogConfig;

/** Reads properties files that blank lines separate. Prints for each its inter-broker listener, or that Apache Kafka rejects it. */
public class CheckConfigs {
    public static void main(String[] arguments) throws Exception {
        for (String file : new String(System.in.readAllBytes()).split("\n\n")) {
            Properties properties = new Properties();
            properties.load(new StringReader(file));
            try {
                KafkaConfig config = KafkaConfig.fromProps(properties, false);
                if (properties.getProperty("process.roles").contains("broker")) {
                    // A broker checks the defaults of its logs later, when it opens them.
                    LogConfig.validateBrokerLogConfigValues(config.extractLogConfigMap(), false);
                    new LogConfig(config.extractLogConfigMap());
                }
                System.out.println(config.interBrokerListenerName().value());
            } catch (RuntimeException error) {
                System.out.println("rejected");
            }
        }
    }
}
