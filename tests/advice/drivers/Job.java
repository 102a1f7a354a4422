import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CopyOnWriteArrayList;

/** A job of a driver that is written in Java, with its results so far. __init__.py describes the jobs. */
public class Job {
    static final List<String> VALUES = List.of("0", "1", "2", "3", "4");
    static final String LAST = "4";
    /** Longer than any library lingers by default, so that each record gets a batch of its own. */
    static final int BATCH_GAP_MS = 50;
    private static final ObjectMapper JSON = new ObjectMapper();

    public String name;
    public String bootstrap;
    public String action;
    public Map<String, List<String>> settings;
    final List<String> values = new CopyOnWriteArrayList<>();

    interface Action {
        void run(Job job) throws Exception;
    }

    /** Does each job in a thread of its own. */
    static void runAll(Action action) throws IOException, InterruptedException {
        List<Thread> threads = new ArrayList<>();
        for (Job job : JSON.readValue(System.in, Job[].class)) {
            threads.add(new Thread(() -> job.run(action)));
        }
        threads.forEach(Thread::start);
        for (Thread thread : threads) {
            thread.join();
        }
        System.exit(0);
    }

    /** Fails for a name that is not among the known ones. Kafka's clients would only log it. */
    static void requireKnown(Set<String> names, Set<String> known) {
        for (String name : names) {
            if (!known.contains(name)) {
                throw new IllegalArgumentException("unknown setting " + name);
            }
        }
    }

    String input() {
        return name + "-in";
    }

    String output() {
        return name + "-out";
    }

    Map<String, Object> properties(String... places) {
        Map<String, Object> properties = new HashMap<>();
        for (String place : places) {
            for (String setting : settings.getOrDefault(place, List.of())) {
                String[] nameAndValue = setting.split("=", 2);
                properties.put(nameAndValue[0], nameAndValue[1]);
            }
        }
        return properties;
    }

    /** Returns whether the last value of the input is the one that it processed most recently. */
    boolean isAtEnd() {
        return !values.isEmpty() && values.get(values.size() - 1).equals(LAST);
    }

    void process(String value) {
        if (value.equals("poison")) {
            throw new IllegalStateException("poison");
        }
        values.add(value);
    }

    private void run(Action action) {
        List<String> errors = new ArrayList<>();
        try {
            action.run(this);
        } catch (Exception failure) {
            failure.printStackTrace();
            for (Throwable cause = failure; cause != null; cause = cause.getCause()) {
                errors.add(cause.toString());
            }
        }
        try {
            String line = JSON.writeValueAsString(Map.of("name", name, "values", values, "errors", errors));
            Files.writeString(Path.of("results"), line + "\n", StandardOpenOption.APPEND);
        } catch (IOException failure) {
            throw new UncheckedIOException(failure);
        }
    }
}
