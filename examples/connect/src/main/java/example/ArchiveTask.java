package example;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.Executors;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.connect.sink.SinkRecord;
import org.apache.kafka.connect.sink.SinkTask;

/** Collects records in memory, and writes them to a new file every seven seconds. */
public class ArchiveTask extends SinkTask {
    private static final boolean MISTAKE = "1".equals(System.getenv("MISTAKE"));

    private final List<String> buffer = new ArrayList<>();
    private final ScheduledExecutorService timer =
        Executors.newSingleThreadScheduledExecutor();
    private Path directory;

    @Override
    public String version() {
        return ArchiveConnector.VERSION;
    }

    @Override
    public void start(Map<String, String> config) {
        directory = Path.of(config.get(ArchiveConnector.DIRECTORY));
        // With a period that divides the commit interval, a write would follow each
        // commit at once, and would usually hide the mistake.
        timer.scheduleWithFixedDelay(this::writeFile, 7, 7, TimeUnit.SECONDS);
    }

    @Override
    public synchronized void put(Collection<SinkRecord> records) {
        records.forEach(record -> buffer.add(String.valueOf(record.value())));
    }

    @Override
    public void flush(Map<TopicPartition, OffsetAndMetadata> offsets) {
        if (!MISTAKE) {
            // Connect commits the offsets of all records that it has passed to put() as
            // soon as this method returns.
            writeFile();
        }
    }

    @Override
    public void stop() {
        timer.shutdown();
        writeFile();
    }

    private synchronized void writeFile() {
        if (buffer.isEmpty()) {
            return;
        }
        String name = UUID.randomUUID().toString();
        try {
            Path incomplete = Files.write(directory.resolve(name + ".tmp"), buffer);
            Files.move(incomplete, directory.resolve(name + ".jsonl"));
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
        buffer.clear();
    }
}
