import com.fasterxml.jackson.core.json.JsonWriteFeature;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.json.JsonMapper;
import java.io.*;
import java.lang.reflect.Method;
import java.nio.charset.StandardCharsets;
import java.util.*;
import javax.net.ssl.SSLEngine;
import javax.security.auth.login.AppConfigurationEntry;
import javax.security.auth.x500.X500Principal;
import kafka.admin.ConfigCommand;
import org.apache.kafka.common.config.AbstractConfig;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.config.types.Password;
import org.apache.kafka.common.metadata.UserScramCredentialRecord;
import org.apache.kafka.common.security.JaasContext;
import org.apache.kafka.common.security.ssl.DefaultSslEngineFactory;
import org.apache.kafka.common.security.ssl.SslPrincipalMapper;
import org.apache.kafka.metadata.storage.ScramParser;
import org.apache.kafka.server.common.ApiMessageAndVersion;

/**
 * Runs the parsers of Java and Apache Kafka. Each input line is ["parser", input] in JSON. Each output line is the result in JSON, or
 * null when the parser rejects the input.
 */
public class ParserOracle {
    private static final ObjectMapper JSON = JsonMapper.builder().enable(JsonWriteFeature.ESCAPE_NON_ASCII).build();
    private static final HexFormat HEX = HexFormat.of();

    public static void main(String[] ignored) throws Exception {
        PrintStream results = System.out;
        System.setOut(System.err);
        BufferedReader requests = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line; (line = requests.readLine()) != null; ) {
            JsonNode request = JSON.readTree(line);
            Object result;
            try {
                result = parse(request.get(0).asText(), request.get(1));
            } catch (Exception rejected) {
                result = null;
            }
            results.println(JSON.writeValueAsString(result));
        }
    }

    private static Object parse(String parser, JsonNode input) throws Exception {
        return switch (parser) {
            case "properties" -> properties(HEX.parseHex(input.asText()));
            case "list" -> ConfigDef.parseType("key", input.asText(), ConfigDef.Type.LIST);
            case "jaas" -> jaas(input.asText());
            case "subject" -> new X500Principal(HEX.parseHex(input.asText())).getName();
            case "rules" -> principal(SslPrincipalMapper.fromRules(input.get(0).asText()), input.get(1).asText());
            case "providers" -> new TreeMap<>(new AbstractConfig(new ConfigDef(), JSON.convertValue(input, Map.class), false).originals());
            case "add-scram" -> scramUser(input.asText());
            case "add-config" -> ConfigCommand.parseConfigsToBeAdded(new ConfigCommand.ConfigCommandOptions(new String[] {"--add-config", input.asText()}));
            case "tls" -> tls(JSON.convertValue(input, Map.class));
            default -> throw new AssertionError(parser);
        };
    }

    /** Keys and values as they would be sent to a broker, in UTF-8. */
    private static Object properties(byte[] file) throws IOException {
        Properties properties = new Properties();
        properties.load(new ByteArrayInputStream(file));
        Map<String, String> sent = new TreeMap<>();
        properties.forEach((key, value) -> sent.put(asSent(key), asSent(value)));
        return sent;
    }

    private static String asSent(Object text) {
        return new String(text.toString().getBytes(StandardCharsets.UTF_8), StandardCharsets.UTF_8);
    }

    private static Object jaas(String text) {
        AppConfigurationEntry entry = JaasContext.loadClientContext(Map.of("sasl.jaas.config", new Password(text))).configurationEntries().get(0);
        // Java reads a number or a symbol before "=" as the option name null, which no login module can use.
        return entry.getOptions().containsKey(null) ? null : List.of(entry.getLoginModuleName(), entry.getOptions());
    }

    private static Object principal(SslPrincipalMapper mapper, String name) {
        try {
            return List.of(mapper.getName(name));
        } catch (IOException noRuleMatches) {
            return List.of();
        } catch (RuntimeException invalidReplacement) {
            return null;
        }
    }

    private static Object scramUser(String text) throws Exception {
        Method parse = ScramParser.class.getDeclaredMethod("parse", List.class);
        parse.setAccessible(true);
        List<?> records = (List<?>) parse.invoke(null, List.of(text));
        UserScramCredentialRecord user = (UserScramCredentialRecord) ((ApiMessageAndVersion) records.get(0)).message();
        return List.of(user.name(), user.mechanism(), user.iterations(), HEX.formatHex(user.salt()), HEX.formatHex(user.storedKey()));
    }

    /** The ClientHello that a Kafka client sends with these settings. */
    private static Object tls(Map<String, Object> settings) throws IOException {
        DefaultSslEngineFactory factory = new DefaultSslEngineFactory();
        Map<String, Object> keys = new HashMap<>(Map.of("ssl.truststore.type", "PEM"));
        keys.putAll(settings);
        factory.configure(new ConfigDef().withClientSslSupport().parse(keys));
        SSLEngine engine = factory.createClientSslEngine("localhost", 9092, "https");
        java.nio.ByteBuffer hello = java.nio.ByteBuffer.allocate(engine.getSession().getPacketBufferSize());
        engine.wrap(java.nio.ByteBuffer.allocate(0), hello);
        return HEX.formatHex(hello.array(), 0, hello.position());
    }
}
