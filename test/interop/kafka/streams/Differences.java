// Kafka Streams' side of differences.test.ts. It runs each topology in Kafka's own test driver.
// An input line is `case topic key time value`, and an output line `case key value`. Tabs separate them, and `null` stands for null.
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.time.Instant;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Properties;
import java.util.stream.Collectors;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.TopologyTestDriver;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.KStream;
import org.apache.kafka.streams.kstream.KTable;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.SessionWindows;
import org.apache.kafka.streams.kstream.SlidingWindows;
import org.apache.kafka.streams.kstream.Suppressed;
import org.apache.kafka.streams.kstream.TimeWindows;
import org.apache.kafka.streams.kstream.ValueJoiner;
import org.apache.kafka.streams.kstream.Windowed;
import org.apache.kafka.streams.state.BuiltInDslStoreSuppliers;

public class Differences {
  static final Duration TEN = Duration.ofMillis(10);
  static final ValueJoiner<String, String, String> PAIR = (left, right) -> left + "+" + right;

  public static void main(String[] args) {
    new BufferedReader(new InputStreamReader(System.in)).lines()
        .map(line -> line.split("\t"))
        .collect(Collectors.groupingBy(record -> record[0], LinkedHashMap::new, Collectors.toList()))
        .forEach((name, records) -> run(name, records, args[0]));
  }

  static KStream<String, String> topology(String name, StreamsBuilder builder) {
    return switch (name) {
      case "filter before a window" -> counts(stream(builder, "left").filter((key, value) -> value.equals("wanted")), 0);
      case "grace" -> counts(stream(builder, "left"), 0).merge(counts(stream(builder, "right"), 100));
      case "filter on a table" -> table(builder, "left").filter((key, row) -> row.equals("open")).toStream();
      case "groups of a table", "older row in a group" ->
          texts(table(builder, "left").groupBy((key, row) -> KeyValue.pair(row, row)).count());
      case "null key", "null value" -> texts(stream(builder, "left").groupByKey().count());
      case "session gap", "session end" ->
          finals(stream(builder, "left").groupByKey().windowedBy(SessionWindows.ofInactivityGapWithNoGrace(TEN)).count());
      case "sliding window" ->
          finals(stream(builder, "left").groupByKey().windowedBy(SlidingWindows.ofTimeDifferenceWithNoGrace(TEN)).count());
      case "inner join" -> table(builder, "left").join(table(builder, "right"), PAIR).toStream();
      case "left join" -> table(builder, "left").leftJoin(table(builder, "right"), PAIR).toStream();
      case "outer join" -> table(builder, "left").outerJoin(table(builder, "right"), PAIR).toStream();
      case "missing row", "current row" -> stream(builder, "left").join(table(builder, "right"), PAIR);
      default -> throw new IllegalArgumentException("no topology for " + name);
    };
  }

  static KStream<String, String> stream(StreamsBuilder builder, String topic) {
    return builder.stream(topic, Consumed.with(Serdes.String(), Serdes.String()));
  }

  static KTable<String, String> table(StreamsBuilder builder, String topic) {
    return builder.table(topic, Materialized.as(topic + "-rows"));
  }

  static KStream<String, String> counts(KStream<String, String> values, long graceMs) {
    return finals(values.groupByKey().windowedBy(TimeWindows.ofSizeAndGrace(TEN, Duration.ofMillis(graceMs))).count());
  }

  static KStream<String, String> finals(KTable<Windowed<String>, Long> counts) {
    return counts.suppress(Suppressed.untilWindowCloses(Suppressed.BufferConfig.unbounded())).toStream()
        .map((at, count) -> KeyValue.pair(at.key(), count + " in " + at.window().start() + ".." + at.window().end()));
  }

  static KStream<String, String> texts(KTable<String, Long> counts) {
    return counts.toStream().mapValues(count -> String.valueOf(count));
  }

  static void run(String name, List<String[]> records, String directory) {
    var builder = new StreamsBuilder();
    topology(name, builder).to("out");
    try (var driver = new TopologyTestDriver(builder.build(), settings(directory))) {
      for (var record : records) {
        driver.createInputTopic(record[1], new StringSerializer(), new StringSerializer())
            .pipeInput(orNull(record[2]), orNull(record[4]), Instant.ofEpochMilli(Long.parseLong(record[3])));
      }
      var results = driver.createOutputTopic("out", new StringDeserializer(), new StringDeserializer());
      for (var result : results.readKeyValuesToList()) System.out.println(name + "\t" + result.key + "\t" + result.value);
    }
  }

  static String orNull(String text) {
    return text.equals("null") ? null : text;
  }

  static Properties settings(String directory) {
    var settings = new Properties();
    settings.put(StreamsConfig.STATE_DIR_CONFIG, directory);
    settings.put(StreamsConfig.DEFAULT_KEY_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
    settings.put(StreamsConfig.DEFAULT_VALUE_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
    settings.put(StreamsConfig.DSL_STORE_SUPPLIERS_CLASS_CONFIG, BuiltInDslStoreSuppliers.InMemoryDslStoreSuppliers.class);
    return settings;
  }
}
