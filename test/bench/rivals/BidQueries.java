// The queries of streams/contracts.ts with Kafka Streams: one thread, exactly_once_v2, RocksDB, and final results only.
// kafka-streams.ts runs it. In each round, it stores a backlog while it is paused, and measures until that is committed.

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.*;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.kstream.*;
import org.apache.kafka.streams.processor.api.*;
import org.apache.kafka.streams.state.*;

public class BidQueries {
  static final long START_MS = 1_577_836_800_000L;
  static final String GROUP = "count";
  static final String STORE = "totals";
  static final Serde<String> TEXT = Serdes.String();
  static final ObjectMapper JSON = new ObjectMapper();
  static final AtomicLong read = new AtomicLong();
  static final AtomicLong count = new AtomicLong();
  static final AtomicLong price = new AtomicLong();
  static final Serde<long[]> TOTALS = Serdes.serdeFrom(
      (topic, totals) -> totals == null ? null : ByteBuffer.allocate(16).putLong(totals[0]).putLong(totals[1]).array(),
      (topic, bytes) -> bytes == null ? null : new long[] {ByteBuffer.wrap(bytes).getLong(0), ByteBuffer.wrap(bytes).getLong(8)});

  /** See kafka-streams.ts. */
  record Task(String query, String address, long brokerPid, String directory, int partitions, long windowMs, long hopMs,
      long graceMs, long bids, int rounds, int warmUpRounds) {}

  public static void main(String[] args) throws Exception {
    var task = JSON.readValue(args[0], Task.class);
    Map<String, Object> client = Map.of("bootstrap.servers", task.address);
    var processes = List.of(ProcessHandle.current(), ProcessHandle.of(task.brokerPid).orElseThrow());
    boolean isRekeyed = List.of("rekeyed", "early").contains(task.query);
    try (var admin = Admin.create(client);
        var producer = new KafkaProducer<>(client, new StringSerializer(), new StringSerializer());
        var streams = new KafkaStreams(topology(task), settings(client, task.directory))) {
      var topics = List.of("bids", "payments", "auctions", "counts").stream();
      admin.createTopics(topics.map(name -> new NewTopic(name, task.partitions, (short) 1)).toList()).all().get();
      streams.start();
      while (streams.state() != KafkaStreams.State.RUNNING) waitFor(streams);
      var micros = new ArrayList<Double>();
      for (long end = task.bids; end <= task.bids * task.rounds; end += task.bids) {
        streams.pause();
        if (micros.size() >= task.warmUpRounds) waitForTurn();
        publish(producer, task.query, end - task.bids, end);
        long before = cpuNanos(processes);
        streams.resume();
        while (read.get() < end || committed(admin, "bids", "payments") < end || isRekeyed && lacksRekeyed(admin)) waitFor(streams);
        micros.add((cpuNanos(processes) - before) / 1000.0 / task.bids);
      }
      long peakMib = peakMib(processes);
      countKept(streams, task);
      var figures = Map.of("micros", micros, "peakMib", peakMib, "count", count, "price", price);
      System.out.println(JSON.valueToTree(figures).toString());
    }
  }

  static Topology topology(Task task) {
    var builder = new StreamsBuilder();
    var bids = bidsIn(builder, "bids");
    var size = Duration.ofMillis(task.windowMs);
    var tumbling = TimeWindows.ofSizeAndGrace(size, Duration.ofMillis(task.graceMs));
    switch (task.query) {
      case "scan" -> pricesOf(bids).aggregate(() -> new long[2], BidQueries::add,
          Materialized.<String, long[]>as(Stores.persistentKeyValueStore(STORE)).withKeySerde(TEXT).withValueSerde(TOTALS));
      case "tumbling" -> emitFinal(windows(bids, tumbling));
      case "hopping" -> emitFinal(windows(bids, tumbling.advanceBy(Duration.ofMillis(task.hopMs))));
      case "rekeyed" -> emitFinal(windows(byBidder(bids), tumbling));
      // Its store can be queried, so it needs no step that keeps the results.
      case "early" -> windows(byBidder(bids), tumbling);
      case "lookup" -> {
        var fees = builder.table("auctions", Consumed.with(TEXT, Serdes.ByteArray()));
        emit(bids.leftJoin(fees, (bid, row) -> priceOf(bid) + (row == null ? 0 : tree(row).get("fee").asLong())));
      }
      case "filter" -> emit(bids.filter((key, bid) -> priceOf(bid) % 10 != 0).mapValues(BidQueries::priceOf));
      case "process" -> {
        builder.addStateStore(Stores.keyValueStoreBuilder(Stores.persistentKeyValueStore(STORE), TEXT, Serdes.Long()).withCachingEnabled());
        emit(bids.processValues(Numbering::new, STORE));
      }
      case "join" -> emit(bids.mapValues(BidQueries::priceOf).join(bidsIn(builder, "payments").mapValues(BidQueries::priceOf),
          (ValueJoiner<Long, Long, Long>) Long::sum, JoinWindows.ofTimeDifferenceAndGrace(size, Duration.ofMillis(task.graceMs)), StreamJoined.with(TEXT, Serdes.Long(), Serdes.Long())));
      default -> throw new IllegalArgumentException("unknown query " + task.query);
    }
    return builder.build();
  }

  static KStream<String, JsonNode> bidsIn(StreamsBuilder builder, String topic) {
    return builder.stream(topic, Consumed.with(TEXT, Serdes.ByteArray())).mapValues(value -> {
      read.incrementAndGet();
      return tree(value);
    });
  }

  static KStream<String, JsonNode> byBidder(KStream<String, JsonNode> bids) {
    return bids.selectKey((key, bid) -> bid.get("bidder").asText());
  }

  static long priceOf(JsonNode bid) {
    return bid.get("price").asLong();
  }

  static KGroupedStream<String, Long> pricesOf(KStream<String, JsonNode> bids) {
    return bids.mapValues(BidQueries::priceOf).groupByKey(Grouped.with("rekeyed", TEXT, Serdes.Long()));
  }

  static long[] add(String key, Long price, long[] sum) {
    return new long[] {sum[0] + 1, sum[1] + price};
  }

  static KTable<Windowed<String>, long[]> windows(KStream<String, JsonNode> bids, TimeWindows windows) {
    var store = Materialized.<String, long[], WindowStore<org.apache.kafka.common.utils.Bytes, byte[]>>as(STORE);
    return pricesOf(bids).windowedBy(windows).aggregate(() -> new long[2], BidQueries::add, store.withKeySerde(TEXT).withValueSerde(TOTALS));
  }

  static void emitFinal(KTable<Windowed<String>, long[]> windows) {
    var closed = windows.suppress(Suppressed.untilWindowCloses(Suppressed.BufferConfig.unbounded()));
    closed.toStream().map(BidQueries::result).to("counts", Produced.with(TEXT, TEXT));
  }

  static void emit(KStream<String, Long> prices) {
    prices.mapValues(one -> {
      addUp(new long[] {1, one});
      return JSON.createObjectNode().put("count", 1).put("price", one).toString();
    }).to("counts", Produced.with(TEXT, TEXT));
  }

  /** Multiplies each price by the number of its auction's bids so far. */
  static class Numbering extends ContextualFixedKeyProcessor<String, JsonNode, Long> {
    KeyValueStore<String, Long> counts;

    @Override
    public void init(FixedKeyProcessorContext<String, Long> context) {
      super.init(context);
      counts = context.getStateStore(STORE);
    }

    @Override
    public void process(FixedKeyRecord<String, JsonNode> bid) {
      long number = Objects.requireNonNullElse(counts.get(bid.key()), 0L) + 1;
      counts.put(bid.key(), number);
      context().forward(bid.withValue(number * priceOf(bid.value())));
    }
  }

  /** For the queries whose results are in their store. Of early windows, each key's last one counts. */
  static void countKept(KafkaStreams streams, Task task) {
    if (task.query.equals("scan")) {
      var store = streams.store(StoreQueryParameters.fromNameAndType(STORE, QueryableStoreTypes.<String, long[]>keyValueStore()));
      try (var all = store.all()) {
        all.forEachRemaining(one -> addUp(one.value));
      }
    } else if (task.query.equals("early")) {
      var store = streams.store(StoreQueryParameters.fromNameAndType(STORE, QueryableStoreTypes.<String, long[]>windowStore()));
      var last = Instant.ofEpochMilli(START_MS + task.bids * task.rounds - task.windowMs);
      try (var all = store.fetchAll(last, last)) {
        all.forEachRemaining(one -> addUp(one.value));
      }
    }
  }

  static void addUp(long[] totals) {
    count.addAndGet(totals[0]);
    price.addAndGet(totals[1]);
  }

  static StreamsConfig settings(Map<String, Object> client, String directory) {
    var settings = new HashMap<>(client);
    settings.putAll(Map.of("application.id", GROUP, "processing.guarantee", "exactly_once_v2", "state.dir", directory));
    return new StreamsConfig(settings);
  }

  /** The same events as in streams/queries.ts. */
  static void publish(Producer<String, String> producer, String query, long from, long end) {
    for (long auction = from == 0 ? 0 : from / 100 + 99; query.equals("lookup") && auction < end / 100 + 99; auction++) {
      long time = START_MS + (auction - 99) * 100 - 1;
      producer.send(new ProducerRecord<>("auctions", null, time, String.valueOf(auction), "{\"fee\":" + (1 + auction % 7) + "}"));
    }
    boolean isJoin = query.equals("join");
    for (long number = from; number < end; number++) {
      long auction = number / 100 + number * 37 % 100;
      var data = "{\"auction\":" + auction + ",\"bidder\":" + number % 1000 + ",\"price\":" + number % 9973 + "}";
      var topic = isJoin && number % 2 == 1 ? "payments" : "bids";
      producer.send(new ProducerRecord<>(topic, null, START_MS + number, String.valueOf(isJoin ? number / 2 : auction), data));
    }
    producer.flush();
  }

  static JsonNode tree(byte[] value) {
    try {
      return JSON.readTree(value);
    } catch (IOException error) {
      throw new UncheckedIOException(error);
    }
  }

  static KeyValue<String, String> result(Windowed<String> group, long[] totals) {
    addUp(totals);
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

  static long committed(Admin admin, String... topics) throws Exception {
    var offsets = admin.listConsumerGroupOffsets(GROUP).partitionsToOffsetAndMetadata().get().entrySet().stream();
    return offsets.filter(one -> List.of(topics).contains(one.getKey().topic()) && one.getValue() != null).mapToLong(one -> one.getValue().offset()).sum();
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
}
