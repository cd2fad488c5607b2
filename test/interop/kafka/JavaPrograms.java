import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.File;
import java.io.InputStream;
import java.io.PrintStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.TreeMap;
import java.util.concurrent.Callable;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.LongDeserializer;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.common.utils.internals.Exit;
import org.apache.kafka.streams.CloseOptions;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Produced;

/**
 * Programs that come with Apache Kafka: its tools, called as their scripts call them but in one process, and a word count of Kafka Streams.
 * Arguments: address and prefix, for one server or several. See client-program.ts.
 */
public final class JavaPrograms {
  private static final ObjectMapper JSON = new ObjectMapper();
  private static final PrintStream OUT = System.out;
  private static final Duration PATIENCE = Duration.ofSeconds(60);

  private final String address;
  private final String prefix;
  private final Admin admin;

  private JavaPrograms(String address, String prefix) {
    this.address = address;
    this.prefix = prefix;
    this.admin = Admin.create(Map.of("bootstrap.servers", address));
  }

  public static void main(String[] arguments) throws Exception {
    List<Thread> threads = new ArrayList<>();
    for (int at = 0; at < arguments.length; at += 2) {
      JavaPrograms programs = new JavaPrograms(arguments[at], arguments[at + 1]);
      // The tools share the process's output, so they take turns.
      programs.useTools();
      threads.add(new Thread(() -> programs.tell("a word count, exactly once", programs::countWords)));
    }
    for (Thread thread : threads) thread.start();
    for (Thread thread : threads) thread.join();
    System.exit(0);
  }

  private interface Case {
    Object run() throws Exception;
  }

  private void tell(String name, Case work) {
    Map<String, Object> line = new LinkedHashMap<>();
    line.put("server", address);
    line.put("case", name);
    try {
      line.put("result", work.run());
    } catch (Throwable error) {
      line.put("failure", error.toString());
    }
    try {
      String text = JSON.writeValueAsString(line).replace(prefix, "");
      synchronized (OUT) {
        OUT.println(text);
        OUT.flush();
      }
    } catch (Exception error) {
      throw new IllegalStateException(error);
    }
  }

  private void useTools() {
    String topic = prefix + "tools";
    String group = prefix + "group";
    tell("kafka-topics --create", () -> {
      List<String> said = topics("--create", "--topic", topic, "--partitions", "2", "--config", "retention.ms=86400000");
      untilServed(topic, 2);
      return said;
    });
    tell("kafka-topics --describe", () -> topics("--describe", "--topic", topic).stream()
        .map(line -> line.replaceAll("(TopicId|Leader|Replicas|Isr|Elr|LastKnownElr|ReplicationFactor): *[^\t]*", "$1").replaceAll("min.insync.replicas=1,|,segment.bytes=67108864", "").replaceAll("\\s+", " ")).toList());
    tell("kafka-topics --alter", () -> {
      List<String> said = topics("--alter", "--topic", topic, "--partitions", "3");
      untilServed(topic, 3);
      return said;
    });
    tell("kafka-topics --list", () -> topics("--list").stream().filter(line -> line.startsWith(prefix)).toList());
    tell("kafka-console-producer", () -> run("org.apache.kafka.tools.ConsoleProducer", "a:1\nb:2\na:3\n", "--topic", topic,
        "--request-timeout-ms", "60000", "--reader-property", "parse.key=true", "--reader-property", "key.separator=:"));
    tell("kafka-console-consumer", () -> sorted(run("org.apache.kafka.tools.consumer.ConsoleConsumer", "", "--topic", topic, "--group", group,
        "--from-beginning", "--max-messages", "3", "--timeout-ms", "60000", "--formatter-property", "print.key=true")));
    tell("kafka-get-offsets", () -> run("org.apache.kafka.tools.GetOffsetShell", "", "--topic", topic));
    tell("kafka-consumer-groups --describe", () -> groups("--describe", "--group", group));
    tell("kafka-consumer-groups --describe --state", () -> groups("--describe", "--group", group, "--state").stream()
        .map(line -> line.replaceAll("127.0.0.1:\\d+ *\\(\\d+\\)", "").replaceAll("\\s+", " ")).toList());
    tell("kafka-consumer-groups --reset-offsets", () -> sorted(groups("--reset-offsets", "--group", group, "--topic", topic,
        "--to-earliest", "--execute")));
    tell("kafka-consumer-groups --delete", () -> groups("--delete", "--group", group));
    tell("kafka-consumer-groups --describe, of none", () -> groups("--describe", "--group", prefix + "nobody"));
    tell("kafka-configs --alter", () -> {
      List<String> said = configs("--alter", "--entity-type", "topics", "--entity-name", topic, "--add-config", "cleanup.policy=compact");
      ConfigResource resource = new ConfigResource(ConfigResource.Type.TOPIC, topic);
      until(() -> admin.describeConfigs(List.of(resource)).all().get().get(resource).get("cleanup.policy").value().equals("compact"));
      return said;
    });
    tell("kafka-configs --describe", () -> configs("--describe", "--entity-type", "topics", "--entity-name", topic));
    tell("kafka-topics --delete", () -> topics("--delete", "--topic", topic));
  }

  /** Apache Kafka confirms a change before its broker knows it, and lists a partition before it leads it. */
  private void untilServed(String topic, int partitions) throws Exception {
    until(() -> admin.listTopics().names().get().contains(topic));
    until(() -> admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic).partitions().size() == partitions);
    Map<TopicPartition, OffsetSpec> ends = new LinkedHashMap<>();
    for (int index = 0; index < partitions; index++) ends.put(new TopicPartition(topic, index), OffsetSpec.latest());
    admin.listOffsets(ends).all().get();
  }

  private static void until(Callable<Boolean> isTrue) throws Exception {
    long end = System.nanoTime() + PATIENCE.toNanos();
    while (!isTrue.call()) {
      if (System.nanoTime() > end) throw new IllegalStateException("waited in vain");
    }
  }

  private List<String> topics(String... options) throws Exception {
    return run("org.apache.kafka.tools.TopicCommand", "", options);
  }

  private List<String> groups(String... options) throws Exception {
    return run("org.apache.kafka.tools.consumer.group.ConsumerGroupCommand", "", options).stream().map(line -> line.replaceAll(" +", " ")).toList();
  }

  private List<String> configs(String... options) throws Exception {
    return run("org.apache.kafka.tools.ConfigCommand", "", options).stream().map(line -> line.replaceAll(", DEFAULT_CONFIG:[^}]*", "")).toList();
  }

  private static List<String> sorted(List<String> lines) {
    return lines.stream().sorted().toList();
  }

  /** What a tool prints, without empty lines. */
  private List<String> run(String tool, String input, String... options) throws Exception {
    ByteArrayOutputStream output = new ByteArrayOutputStream();
    InputStream before = System.in;
    List<String> all = new ArrayList<>(List.of("--bootstrap-server", address));
    all.addAll(Arrays.asList(options));
    System.setIn(new ByteArrayInputStream(input.getBytes()));
    System.setOut(new PrintStream(output, true));
    // Some take the exception for a failure of theirs, and exit once more: the first code counts.
    List<Integer> exitCodes = new ArrayList<>();
    Exit.setExitProcedure((code, message) -> {
      exitCodes.add(code);
      throw new ExitException();
    });
    try {
      Class.forName(tool).getMethod("main", String[].class).invoke(null, (Object) all.toArray(String[]::new));
    } catch (java.lang.reflect.InvocationTargetException error) {
      if (!(error.getCause() instanceof ExitException)) throw error;
      if (exitCodes.get(0) != 0) output.write(("exit code " + exitCodes.get(0)).getBytes());
    } finally {
      System.setOut(OUT);
      System.setIn(before);
    }
    return output.toString().lines().filter(line -> !line.isBlank()).toList();
  }

  private static final class ExitException extends RuntimeException {
    ExitException() {
      super("exit", null, false, false);
    }
  }

  private Object countWords() throws Exception {
    String words = prefix + "words";
    String counts = prefix + "counts";
    Properties config = new Properties();
    Path directory = Files.createTempDirectory("word-count");
    config.put(StreamsConfig.APPLICATION_ID_CONFIG, prefix + "word-count");
    config.put(StreamsConfig.BOOTSTRAP_SERVERS_CONFIG, address);
    config.put(StreamsConfig.PROCESSING_GUARANTEE_CONFIG, StreamsConfig.EXACTLY_ONCE_V2);
    config.put(StreamsConfig.DSL_STORE_SUPPLIERS_CLASS_CONFIG, "org.apache.kafka.streams.state.BuiltInDslStoreSuppliers$InMemoryDslStoreSuppliers");
    config.put(StreamsConfig.STATE_DIR_CONFIG, directory.toString());
    config.put(StreamsConfig.COMMIT_INTERVAL_MS_CONFIG, 100);
    config.put(StreamsConfig.DEFAULT_KEY_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
    config.put(StreamsConfig.DEFAULT_VALUE_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
    config.put("consumer.auto.offset.reset", "earliest");
    admin.createTopics(List.of(new NewTopic(words, 2, (short) 1), new NewTopic(counts, 1, (short) 1))).all().get();
    untilServed(words, 2);
    untilServed(counts, 1);
    StreamsBuilder builder = new StreamsBuilder();
    builder.<String, String>stream(words).flatMapValues(line -> Arrays.asList(line.split(" "))).groupBy((key, word) -> word)
        .count(Materialized.as("counts")).toStream().to(counts, Produced.with(Serdes.String(), Serdes.Long()));
    List<Object> seen = new ArrayList<>();
    int sent = 0;
    // The second one goes on where the first one ended.
    for (String line : List.of("to be or not to be", "that is the question to ask")) {
      try (var producer = new KafkaProducer<>(Map.of("bootstrap.servers", address), new StringSerializer(), new StringSerializer())) {
        producer.send(new ProducerRecord<>(words, line)).get();
      }
      try (KafkaStreams streams = new KafkaStreams(builder.build(), config)) {
        streams.start();
        sent += line.split(" ").length;
        seen.add(countsIn(counts, sent));
        // By default it stays in its group, and the next one waits 45 seconds for its session to end.
        streams.close(CloseOptions.groupMembershipOperation(CloseOptions.GroupMembershipOperation.LEAVE_GROUP));
      }
    }
    try (var files = Files.walk(directory)) {
      files.sorted(java.util.Comparator.reverseOrder()).map(Path::toFile).forEach(File::delete);
    }
    return seen;
  }

  /** The last count of each word, once all words are counted and nothing follows. */
  private Map<String, Long> countsIn(String topic, int words) {
    Map<String, Long> found = new TreeMap<>();
    Map<String, Object> config = Map.of("bootstrap.servers", address, "isolation.level", "read_committed", "auto.offset.reset", "earliest");
    try (KafkaConsumer<String, Long> consumer = new KafkaConsumer<>(config, new StringDeserializer(), new LongDeserializer())) {
      consumer.assign(List.of(new TopicPartition(topic, 0)));
      long end = System.nanoTime() + PATIENCE.toNanos();
      for (int quiet = 0; quiet < 5 && System.nanoTime() < end;) {
        for (ConsumerRecord<String, Long> record : consumer.poll(Duration.ofMillis(200))) found.put(record.key(), record.value());
        quiet = found.values().stream().mapToLong(count -> count).sum() >= words ? quiet + 1 : 0;
      }
    }
    return found;
  }
}
