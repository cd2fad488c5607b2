// Counts stored bids, and adds up their prices, with Kafka Streams: one thread, exactly_once_v2, RocksDB, and final results only.
// kafka-streams.ts runs it. In each round, it stores a backlog while it is paused, and measures until that is committed.

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.kstream.*;

public class WindowCounts {
  static final long START_MS = 1_577_836_800_000L;
  static final String GROUP = "count";
  static final ObjectMapper JSON = new ObjectMapper();
  static final AtomicLong read = new AtomicLong();
  static final AtomicLong count = new AtomicLong();
  static final AtomicLong price = new AtomicLong();
  static final Serde<long[]> TOTALS = Serdes.serdeFrom(
      (topic, totals) -> totals == null ? null : ByteBuffer.allocate(16).putLong(totals[0]).putLong(totals[1]).array(),
      (topic, bytes) -> bytes == null ? null : new long[] {ByteBuffer.wrap(bytes).getLong(0), ByteBuffer.wrap(bytes).getLong(8)});

  public static void main(String[] args) throws Exception {
    Map<String, Object> client = Map.of("bootstrap.servers", args[0]);
    var processes = List.of(ProcessHandle.current(), ProcessHandle.of(Long.parseLong(args[1])).orElseThrow());
    var windows = TimeWindows.ofSizeWithNoGrace(millis(args[3])).advanceBy(millis(args[4]));
    long bids = Long.parseLong(args[5]);
    int partitions = Integer.parseInt(args[7]);
    boolean isRekeyed = !args[8].equals("auction");
    try (var admin = Admin.create(client);
        var producer = new KafkaProducer<>(client, new StringSerializer(), new StringSerializer());
        var streams = new KafkaStreams(topology(windows, isRekeyed ? args[8] : null), settings(client, args[2]))) {
      var topics = List.of(new NewTopic("bids", partitions, (short) 1), new NewTopic("counts", partitions, (short) 1));
      admin.createTopics(topics).all().get();
      streams.start();
      while (streams.state() != KafkaStreams.State.RUNNING) waitFor(streams);
      var micros = new ArrayList<Double>();
      for (long end = bids; end <= bids * Long.parseLong(args[6]); end += bids) {
        streams.pause();
        if (micros.size() >= Integer.parseInt(args[9])) waitForTurn();
        for (long number = end - bids; number < end; number++) producer.send(bid(number));
        producer.flush();
        long before = cpuNanos(processes);
        streams.resume();
        while (read.get() < end || committed(admin, "bids") < end || isRekeyed && lacksRekeyed(admin)) waitFor(streams);
        micros.add((cpuNanos(processes) - before) / 1000.0 / bids);
      }
      var figures = Map.of("micros", micros, "peakMib", peakMib(processes), "count", count, "price", price);
      System.out.println(JSON.valueToTree(figures).toString());
    }
  }

  /** @param newKey  a field of the data, or null */
  static Topology topology(TimeWindows windows, String newKey) {
    var builder = new StreamsBuilder();
    var bids = builder.stream("bids", Consumed.with(Serdes.String(), Serdes.ByteArray())).mapValues(WindowCounts::parse);
    (newKey == null ? bids : bids.selectKey((key, bid) -> bid.get(newKey).asText()))
        .mapValues(bid -> bid.get("price").asLong())
        .groupByKey(Grouped.with("rekeyed", Serdes.String(), Serdes.Long()))
        .windowedBy(windows)
        .aggregate(() -> new long[2], (key, price, sum) -> new long[] {sum[0] + 1, sum[1] + price}, Materialized.with(Serdes.String(), TOTALS))
        .suppress(Suppressed.untilWindowCloses(Suppressed.BufferConfig.unbounded()))
        .toStream()
        .map(WindowCounts::result)
        .to("counts", Produced.with(Serdes.String(), Serdes.String()));
    return builder.build();
  }

  static StreamsConfig settings(Map<String, Object> client, String directory) {
    var settings = new HashMap<>(client);
    settings.putAll(Map.of("application.id", GROUP, "processing.guarantee", "exactly_once_v2", "state.dir", directory));
    return new StreamsConfig(settings);
  }

  static ProducerRecord<String, String> bid(long number) {
    long auction = number / 100 + number * 37 % 100;
    var data = "{\"auction\":" + auction + ",\"bidder\":" + number % 1000 + ",\"price\":" + number % 9973 + "}";
    return new ProducerRecord<>("bids", null, START_MS + number, String.valueOf(auction), data);
  }

  static JsonNode parse(byte[] value) {
    read.incrementAndGet();
    try {
      return JSON.readTree(value);
    } catch (IOException error) {
      throw new UncheckedIOException(error);
    }
  }

  static KeyValue<String, String> result(Windowed<String> group, long[] totals) {
    count.addAndGet(totals[0]);
    price.addAndGet(totals[1]);
    var data = JSON.createObjectNode().put("key", group.key()).put("count", totals[0]).put("price", totals[1]);
    data.put("start", group.window().startTime().toString()).put("end", group.window().endTime().toString());
    return KeyValue.pair(group.key(), data.toString());
  }

  /** See turns.ts. */
  static void waitForTurn() throws IOException {
    System.out.println("ready");
    System.in.read();
  }

  static void waitFor(KafkaStreams streams) throws InterruptedException {
    if (streams.state().hasStartedOrFinishedShuttingDown()) throw new IllegalStateException("Kafka Streams has stopped");
    Thread.sleep(50);
  }

  static long committed(Admin admin, String topic) throws Exception {
    var offsets = admin.listConsumerGroupOffsets(GROUP).partitionsToOffsetAndMetadata().get().entrySet().stream();
    return offsets.filter(one -> one.getKey().topic().equals(topic) && one.getValue() != null).mapToLong(one -> one.getValue().offset()).sum();
  }

  /** Whether its topic for the new key has unhandled bids. Each partition may end with a transaction's marker. */
  static boolean lacksRekeyed(Admin admin) throws Exception {
    var topic = GROUP + "-rekeyed-repartition";
    var wanted = new HashMap<TopicPartition, OffsetSpec>();
    for (var one : admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic).partitions()) {
      wanted.put(new TopicPartition(topic, one.partition()), OffsetSpec.latest());
    }
    long end = admin.listOffsets(wanted).all().get().values().stream().mapToLong(one -> one.offset()).sum();
    return committed(admin, topic) < end - wanted.size();
  }

  static long cpuNanos(List<ProcessHandle> processes) {
    return processes.stream().mapToLong(one -> one.info().totalCpuDuration().orElseThrow().toNanos()).sum();
  }

  static long peakMib(List<ProcessHandle> processes) throws IOException {
    long kib = 0;
    for (var process : processes) {
      for (var line : Files.readAllLines(Path.of("/proc/" + process.pid() + "/status"))) {
        if (line.startsWith("VmHWM")) kib += Long.parseLong(line.replaceAll("\\D", ""));
      }
    }
    return kib / 1024;
  }

  static Duration millis(String text) {
    return Duration.ofMillis(Long.parseLong(text));
  }
}
