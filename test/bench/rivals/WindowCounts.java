// Counts stored bids for each auction with Kafka Streams: one thread, exactly_once_v2, RocksDB, and final results only.
// kafka-streams.ts runs it. In each round, it stores a backlog while it is paused, and measures until that is committed.

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.kstream.*;

public class WindowCounts {
  static final long START_MS = 1_577_836_800_000L;
  static final String GROUP = "count";
  static final ObjectMapper JSON = new ObjectMapper();
  static final AtomicLong read = new AtomicLong();
  static final AtomicLong counted = new AtomicLong();

  public static void main(String[] args) throws Exception {
    Map<String, Object> client = Map.of("bootstrap.servers", args[0]);
    var processes = List.of(ProcessHandle.current(), ProcessHandle.of(Long.parseLong(args[1])).orElseThrow());
    var windows = TimeWindows.ofSizeWithNoGrace(millis(args[3])).advanceBy(millis(args[4]));
    long bids = Long.parseLong(args[5]);
    try (var admin = Admin.create(client);
        var producer = new KafkaProducer<>(client, new StringSerializer(), new StringSerializer());
        var streams = new KafkaStreams(topology(windows), settings(client, args[2]))) {
      admin.createTopics(List.of(new NewTopic("bids", 1, (short) 1), new NewTopic("counts", 1, (short) 1))).all().get();
      streams.start();
      while (streams.state() != KafkaStreams.State.RUNNING) waitFor(streams);
      var micros = new ArrayList<Double>();
      for (long end = bids; end <= bids * Long.parseLong(args[6]); end += bids) {
        streams.pause();
        for (long number = end - bids; number < end; number++) producer.send(bid(number));
        producer.flush();
        long before = cpuNanos(processes);
        streams.resume();
        while (read.get() < end || committed(admin) < end) waitFor(streams);
        micros.add((cpuNanos(processes) - before) / 1000.0 / bids);
      }
      System.out.println(JSON.valueToTree(Map.of("micros", micros, "peakMib", peakMib(processes), "counted", counted)).toString());
    }
  }

  static Topology topology(TimeWindows windows) {
    var builder = new StreamsBuilder();
    builder.stream("bids", Consumed.with(Serdes.String(), Serdes.ByteArray()))
        .mapValues(WindowCounts::parse)
        .groupByKey()
        .windowedBy(windows)
        .count()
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
    return new ProducerRecord<>("bids", 0, START_MS + number, String.valueOf(auction), data);
  }

  static JsonNode parse(byte[] value) {
    read.incrementAndGet();
    try {
      return JSON.readTree(value);
    } catch (IOException error) {
      throw new UncheckedIOException(error);
    }
  }

  static KeyValue<String, String> result(Windowed<String> group, Long count) {
    counted.addAndGet(count);
    var data = JSON.createObjectNode().put("key", group.key()).put("count", count);
    data.put("start", group.window().startTime().toString()).put("end", group.window().endTime().toString());
    return KeyValue.pair(group.key(), data.toString());
  }

  static void waitFor(KafkaStreams streams) throws InterruptedException {
    if (streams.state().hasStartedOrFinishedShuttingDown()) throw new IllegalStateException("Kafka Streams has stopped");
    Thread.sleep(50);
  }

  static long committed(Admin admin) throws Exception {
    var offsets = admin.listConsumerGroupOffsets(GROUP).partitionsToOffsetAndMetadata().get();
    return offsets.values().stream().mapToLong(one -> one == null ? 0 : one.offset()).sum();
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
