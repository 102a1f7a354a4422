package example;

import java.util.Collections;
import java.util.List;
import java.util.Map;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.connect.connector.Task;
import org.apache.kafka.connect.sink.SinkConnector;

/**
 * A sink connector that archives records in the files of a directory, as a connector
 * for an object store does.
 */
public class ArchiveConnector extends SinkConnector {
    static final String VERSION = "1";
    static final String DIRECTORY = "directory";

    private Map<String, String> config;

    @Override
    public String version() {
        return VERSION;
    }

    @Override
    public ConfigDef config() {
        return new ConfigDef().define(
            DIRECTORY,
            ConfigDef.Type.STRING,
            ConfigDef.Importance.HIGH,
            "The directory of the archive."
        );
    }

    @Override
    public void start(Map<String, String> config) {
        this.config = config;
    }

    @Override
    public Class<? extends Task> taskClass() {
        return ArchiveTask.class;
    }

    @Override
    public List<Map<String, String>> taskConfigs(int maxTasks) {
        return Collections.nCopies(maxTasks, config);
    }

    @Override
    public void stop() {}
}
