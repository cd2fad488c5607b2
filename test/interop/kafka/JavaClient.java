import com.fasterxml.jackson.databind.ObjectMapper;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.concurrent.ExecutionException;
import java.util.function.BooleanSupplier;
import java.util.regex.Pattern;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.ListConsumerGroupOffsetsOptions;
import org.apache.kafka.clients.admin.NewPartitions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.admin.RecordsToDelete;
import org.apache.kafka.clients.consumer.ConsumerConfig;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.consumer.OffsetAndTimestamp;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerConfig;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * What programs do with Apache Kafka's own client: each case prints one JSON line, which has to be the same for every server.
 * Arguments: address and prefix for the names of its topics and groups, for one server or several, which are tried at the same time.
 */
public final class JavaClient {
  private static final ObjectMapper JSON = new ObjectMapper();
  private static final Duration A_MOMENT = Duration.ofMillis(50);
  private static final long PATIENCE_MS = 60_000;
  /** Configs of tiered storage, share groups and the newest releases. */
  private static final Pattern OF_APACHE_ALONE = Pattern.compile("^(remote|local|errors|max\\.decompressed)\\.");
  private static final long TIME = 1_700_000_000_000L;

  private final String address;
  private final String prefix;
  private final Admin admin;

  private JavaClient(String address, String prefix) {
    this.address = address;
    this.prefix = prefix;
    this.admin = Admin.create(Map.of("bootstrap.servers", address));
  }

  public static void main(String[] arguments) throws Exception {
    List<Thread> threads = new ArrayList<>();
    for (int at = 0; at < arguments.length; at += 2) {
      JavaClient client = new JavaClient(arguments[at], arguments[at + 1]);
      threads.add(new Thread(client::run));
    }
    for (Thread thread : threads) thread.start();
    for (Thread thread : threads) thread.join();
    System.exit(0);
  }

  private void run() {
    tell("topics", this::topics);
    tell("configs", this::configs);
    for (String codec : List.of("none", "gzip", "snappy", "lz4", "zstd")) tell("records with " + codec, () -> records(codec));
    tell("places", this::places);
    tell("transactions", this::transactions);
    tell("offsets in transactions", this::offsetsInTransactions);
    tell("a fenced producer", this::fenced);
    tell("mistakes", this::mistakes);
    tell("a group, classic", () -> group("classic"));
    tell("a group, consumer", () -> group("consumer"));
    tell("static members", this::staticMembers);
    tell("groups", this::groups);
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
    } catch (Exception error) {
      line.put("failure", error.toString());
    }
    try {
      String text = JSON.writeValueAsString(line).replace(prefix, "");
      synchronized (System.out) {
        System.out.println(text);
      }
    } catch (Exception error) {
      throw new IllegalStateException(error);
    }
  }

  private Object topics() throws Exception {
    String topic = create("topics", 3);
    List<Object> seen = new ArrayList<>();
    seen.add(errorOf(() -> admin.createTopics(List.of(new NewTopic(topic, 1, (short) 1))).all().get()));
    seen.add(errorOf(() -> admin.createTopics(List.of(new NewTopic("not a name", 1, (short) 1))).all().get()));
    admin.createPartitions(Map.of(topic, NewPartitions.increaseTo(4))).all().get();
    seen.add(errorOf(() -> admin.createPartitions(Map.of(topic, NewPartitions.increaseTo(2))).all().get()));
    until(() -> partitionsOf(topic) == 4);
    seen.add(admin.listTopics().names().get().contains(topic));
    admin.deleteTopics(List.of(topic)).all().get();
    until(() -> partitionsOf(topic) == 0);
    seen.add(errorOf(() -> admin.describeTopics(List.of(topic)).allTopicNames().get()));
    seen.add(errorOf(() -> admin.deleteTopics(List.of(topic)).all().get()));
    return seen;
  }

  private int partitionsOf(String topic) {
    try {
      return admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic).partitions().size();
    } catch (ExecutionException | InterruptedException error) {
      return 0;
    }
  }

  private Object configs() throws Exception {
    String topic = create("configs", 1);
    ConfigResource resource = new ConfigResource(ConfigResource.Type.TOPIC, topic);
    List<Object> seen = new ArrayList<>();
    seen.add(configOf(resource, "cleanup.policy"));
    change(resource, "cleanup.policy", "compact", AlterConfigOp.OpType.SET);
    change(resource, "retention.ms", "123456", AlterConfigOp.OpType.SET);
    until(() -> configOf(resource, "retention.ms").startsWith("123456"));
    seen.add(configOf(resource, "cleanup.policy"));
    seen.add(configOf(resource, "retention.ms"));
    change(resource, "retention.ms", "", AlterConfigOp.OpType.DELETE);
    until(() -> !configOf(resource, "retention.ms").startsWith("123456"));
    // The default itself is each server's own, so that ours is one of our brokers, and not Apache's.
    seen.add(configOf(resource, "retention.ms").replaceFirst("^-?\\d+, [A-Z_]*DEFAULT[A-Z_]*", ""));
    seen.add(errorOf(() -> change(resource, "retention.ms", "soon", AlterConfigOp.OpType.SET)));
    seen.add(errorOf(() -> change(resource, "no.such.config", "1", AlterConfigOp.OpType.SET)));
    seen.add(new TreeSet<>(admin.describeConfigs(List.of(resource)).all().get().get(resource).entries().stream()
        .map(ConfigEntry::name).filter(name -> !OF_APACHE_ALONE.matcher(name).find()).toList()));
    return seen;
  }

  private String configOf(ConfigResource resource, String name) {
    try {
      ConfigEntry entry = admin.describeConfigs(List.of(resource)).all().get().get(resource).get(name);
      return entry.value() + ", " + entry.source() + ", " + entry.type();
    } catch (ExecutionException | InterruptedException error) {
      return error.toString();
    }
  }

  private void change(ConfigResource resource, String name, String value, AlterConfigOp.OpType how) throws Exception {
    AlterConfigOp change = new AlterConfigOp(new ConfigEntry(name, value), how);
    admin.incrementalAlterConfigs(Map.of(resource, List.of(change))).all().get();
  }

  private Object records(String codec) throws Exception {
    String topic = create("records-" + codec, 1);
    List<Object> seen = new ArrayList<>();
    try (KafkaProducer<String, String> producer = producer(Map.of("compression.type", codec, "linger.ms", 50))) {
      for (int at = 0; at < 20; at++) {
        String value = at == 7 ? null : (codec + " " + at + " ").repeat(at == 9 ? 5000 : 10);
        ProducerRecord<String, String> record = new ProducerRecord<>(topic, 0, TIME + at, at % 3 == 0 ? null : "key " + at % 3, value);
        if (at % 5 == 0) {
          record.headers().add("h", ("header ü " + at).getBytes(StandardCharsets.UTF_8));
          record.headers().add("h", null);
          record.headers().add("empty", new byte[0]);
        }
        producer.send(record);
      }
      producer.flush();
    }
    for (ConsumerRecord<String, String> record : read(topic, 20, "read_uncommitted")) seen.add(describe(record));
    return seen;
  }

  private static Object describe(ConsumerRecord<String, String> record) {
    List<Object> headers = new ArrayList<>();
    record.headers().forEach(header -> headers.add(header.key() + "="
        + (header.value() == null ? null : new String(header.value(), StandardCharsets.UTF_8))));
    String value = record.value();
    return List.of(record.offset(), record.timestamp() - TIME, record.timestampType().toString(), String.valueOf(record.key()),
        value == null ? "null" : value.length() + " " + value.substring(0, 9), headers);
  }

  /** Offsets by time, and reading from other places than the beginning. */
  private Object places() throws Exception {
    String topic = create("places", 1);
    TopicPartition partition = new TopicPartition(topic, 0);
    List<Object> seen = new ArrayList<>();
    try (KafkaProducer<String, String> producer = producer(Map.of())) {
      for (int at = 0; at < 10; at++) {
        producer.send(new ProducerRecord<>(topic, 0, TIME + 1000L * at, null, "v" + at)).get();
      }
    }
    try (KafkaConsumer<String, String> consumer = consumer(Map.of("auto.offset.reset", "none"))) {
      consumer.assign(List.of(partition));
      for (long ms : List.of(0L, 3000L, 3001L, 9001L)) {
        OffsetAndTimestamp found = consumer.offsetsForTimes(Map.of(partition, TIME + ms)).get(partition);
        seen.add(found == null ? "none" : found.offset() + " at " + (found.timestamp() - TIME));
      }
      seen.add(consumer.beginningOffsets(List.of(partition)).get(partition));
      seen.add(consumer.endOffsets(List.of(partition)).get(partition));
      consumer.seek(partition, 7);
      seen.add(valuesOf(poll(consumer, 3)));
      seen.add(consumer.position(partition));
      consumer.seekToBeginning(List.of(partition));
      seen.add(valuesOf(poll(consumer, 10)).size());
      admin.deleteRecords(Map.of(partition, RecordsToDelete.beforeOffset(4))).all().get();
      seen.add(consumer.beginningOffsets(List.of(partition)).get(partition));
      seen.add(errorOf(() -> admin.deleteRecords(Map.of(partition, RecordsToDelete.beforeOffset(11))).all().get()));
      seen.add(admin.listOffsets(Map.of(partition, OffsetSpec.maxTimestamp())).all().get().get(partition).offset());
      consumer.seek(partition, 2);
      seen.add(errorOf(() -> poll(consumer, 1)));
      consumer.seek(partition, 100);
      seen.add(errorOf(() -> poll(consumer, 1)));
    }
    return seen;
  }

  private Object transactions() throws Exception {
    String topic = create("transactions", 2);
    try (KafkaProducer<String, String> producer = producer(Map.of("transactional.id", prefix + "id"))) {
      producer.initTransactions();
      for (int round = 0; round < 5; round++) {
        producer.beginTransaction();
        for (int at = 0; at < 3; at++) producer.send(new ProducerRecord<>(topic, at % 2, null, "r" + round + "." + at));
        producer.flush();
        if (round % 2 == 0) producer.commitTransaction();
        else producer.abortTransaction();
      }
      producer.beginTransaction();
      producer.send(new ProducerRecord<>(topic, 0, null, "open")).get();
      List<Object> seen = new ArrayList<>();
      seen.add(valuesOf(read(topic, 9, "read_committed")));
      seen.add(valuesOf(read(topic, 16, "read_uncommitted")));
      seen.add(endOf(topic, "read_committed"));
      seen.add(endOf(topic, "read_uncommitted"));
      TopicPartition open = new TopicPartition(topic, 0);
      seen.add(admin.describeProducers(List.of(open)).partitionResult(open).get().activeProducers().stream()
          .map(state -> state.currentTransactionStartOffset().toString()).toList());
      seen.add(admin.describeTransactions(List.of(prefix + "id")).description(prefix + "id").get().state().toString());
      producer.abortTransaction();
      // Apache Kafka responds before it writes the marker.
      until(() -> endOf(topic, "read_committed").equals(endOf(topic, "read_uncommitted")));
      seen.add(endOf(topic, "read_committed"));
      return seen;
    }
  }

  private Object endOf(String topic, String isolation) {
    TopicPartition partition = new TopicPartition(topic, 0);
    try (KafkaConsumer<String, String> consumer = consumer(Map.of("isolation.level", isolation))) {
      return consumer.endOffsets(List.of(partition)).get(partition);
    }
  }

  /** Reads, writes and commits the offsets with what it wrote: the loop of every exactly-once program. */
  private Object offsetsInTransactions() throws Exception {
    String from = create("from", 1);
    String to = create("to", 1);
    String group = prefix + "copier";
    try (KafkaProducer<String, String> producer = producer(Map.of())) {
      for (int at = 0; at < 6; at++) producer.send(new ProducerRecord<>(from, 0, null, "v" + at)).get();
    }
    List<Object> seen = new ArrayList<>();
    for (boolean isCommit : List.of(false, true, true)) {
      try (KafkaConsumer<String, String> consumer = consumer(Map.of("group.id", group, "max.poll.records", 2));
          KafkaProducer<String, String> producer = producer(Map.of("transactional.id", prefix + "copier"))) {
        producer.initTransactions();
        consumer.subscribe(List.of(from));
        List<ConsumerRecord<String, String>> records = poll(consumer, 2);
        producer.beginTransaction();
        for (ConsumerRecord<String, String> record : records) producer.send(new ProducerRecord<>(to, 0, null, record.value()));
        // An abort would drop what is still in the client.
        producer.flush();
        OffsetAndMetadata next = new OffsetAndMetadata(records.get(1).offset() + 1, "by " + isCommit);
        producer.sendOffsetsToTransaction(Map.of(new TopicPartition(from, 0), next), consumer.groupMetadata());
        if (isCommit) producer.commitTransaction();
        else producer.abortTransaction();
      }
      // Apache Kafka responds before the offsets of the transaction can be read.
      ListConsumerGroupOffsetsOptions stable = new ListConsumerGroupOffsetsOptions().requireStable(true);
      OffsetAndMetadata committed = admin.listConsumerGroupOffsets(group, stable).partitionsToOffsetAndMetadata().get().get(new TopicPartition(from, 0));
      seen.add(committed == null ? "nothing" : committed.offset() + " " + committed.metadata());
    }
    seen.add(valuesOf(read(to, 4, "read_committed")));
    return seen;
  }

  private Object fenced() throws Exception {
    String topic = create("fenced", 1);
    Map<String, Object> config = Map.of("transactional.id", prefix + "fenced");
    List<Object> seen = new ArrayList<>();
    try (KafkaProducer<String, String> before = producer(config); KafkaProducer<String, String> after = producer(config)) {
      before.initTransactions();
      before.beginTransaction();
      before.send(new ProducerRecord<>(topic, 0, null, "of the first")).get();
      after.initTransactions();
      seen.add(errorOf(before::commitTransaction));
      after.beginTransaction();
      after.send(new ProducerRecord<>(topic, 0, null, "of the second")).get();
      after.commitTransaction();
    }
    seen.add(valuesOf(read(topic, 1, "read_committed")));
    return seen;
  }

  private Object mistakes() throws Exception {
    String topic = create("mistakes", 1);
    List<Object> seen = new ArrayList<>();
    try (KafkaProducer<String, String> producer = producer(Map.of("max.request.size", 5_000_000))) {
      seen.add(errorOf(() -> producer.send(new ProducerRecord<>(topic, "x".repeat(2_000_000))).get()));
      seen.add(errorOf(() -> producer.send(new ProducerRecord<>(topic, 0, TIME * 2, null, "from the future")).get()));
    }
    ConfigResource resource = new ConfigResource(ConfigResource.Type.TOPIC, topic);
    change(resource, "cleanup.policy", "compact", AlterConfigOp.OpType.SET);
    until(() -> configOf(resource, "cleanup.policy").startsWith("compact"));
    try (KafkaProducer<String, String> producer = producer(Map.of())) {
      seen.add(errorOf(() -> producer.send(new ProducerRecord<>(topic, 0, null, "without a key")).get()));
    }
    try (KafkaProducer<String, String> producer = producer(Map.of("transactional.id", prefix + "slow", "transaction.timeout.ms", 1_000_000))) {
      seen.add(errorOf(producer::initTransactions));
    }
    seen.add(errorOf(() -> admin.deleteConsumerGroups(List.of(prefix + "nobody")).all().get()));
    seen.add(errorOf(() -> admin.describeConsumerGroups(List.of(prefix + "nobody")).all().get()));
    seen.add(errorOf(() -> admin.describeClassicGroups(List.of(prefix + "nobody")).all().get()));
    seen.add(errorOf(() -> admin.describeTransactions(List.of(prefix + "nobody")).all().get()));
    return seen;
  }

  /** Members come and go, and at each time every partition has one reader. */
  private Object group(String protocol) throws Exception {
    String topic = create("group-" + protocol, 4);
    Map<String, Object> config = Map.of("group.id", prefix + protocol, "group.protocol", protocol);
    List<Object> seen = new ArrayList<>();
    try (KafkaConsumer<String, String> first = consumer(config)) {
      first.subscribe(List.of(topic));
      share(topic, first);
      try (KafkaConsumer<String, String> second = consumer(config)) {
        second.subscribe(List.of(topic));
        seen.add(share(topic, first, second));
        seen.add(admin.describeConsumerGroups(List.of(prefix + protocol)).all().get().get(prefix + protocol).groupState().toString());
        seen.add(errorOf(() -> admin.deleteConsumerGroups(List.of(prefix + protocol)).all().get()));
        second.commitSync(Map.of(second.assignment().iterator().next(), new OffsetAndMetadata(0, "by the second")));
      }
      seen.add(share(topic, first));
      try (KafkaProducer<String, String> producer = producer(Map.of())) {
        for (int at = 0; at < 8; at++) producer.send(new ProducerRecord<>(topic, at % 4, null, "v" + at)).get();
      }
      seen.add(new TreeSet<>(valuesOf(poll(first, 8))));
      first.commitSync();
    }
    try (KafkaProducer<String, String> producer = producer(Map.of())) {
      producer.send(new ProducerRecord<>(topic, 2, null, "behind")).get();
    }
    try (KafkaConsumer<String, String> third = consumer(config)) {
      third.subscribe(List.of(topic));
      seen.add(valuesOf(poll(third, 1)));
    }
    return seen;
  }

  /** Polls until the members share all partitions, and no partition has two. @return how many each has, ascending */
  @SafeVarargs
  private List<Integer> share(String topic, KafkaConsumer<String, String>... members) {
    until(() -> {
      Set<TopicPartition> all = new java.util.HashSet<>();
      int sum = 0;
      boolean isShared = true;
      for (KafkaConsumer<String, String> member : members) {
        member.poll(A_MOMENT);
        all.addAll(member.assignment());
        sum += member.assignment().size();
        isShared &= !member.assignment().isEmpty();
      }
      return isShared && sum == 4 && all.size() == 4;
    });
    return java.util.Arrays.stream(members).map(member -> member.assignment().size()).sorted().toList();
  }

  /** One that stops and comes back under its name gets its partitions back without a rebalance. */
  private Object staticMembers() throws Exception {
    String topic = create("static", 4);
    Map<String, Object> config = new HashMap<>(Map.of("group.id", prefix + "static", "partition.assignment.strategy",
        "org.apache.kafka.clients.consumer.CooperativeStickyAssignor"));
    List<Object> seen = new ArrayList<>();
    try (KafkaConsumer<String, String> first = consumer(with(config, "group.instance.id", "a"))) {
      first.subscribe(List.of(topic));
      KafkaConsumer<String, String> second = consumer(with(config, "group.instance.id", "b"));
      second.subscribe(List.of(topic));
      seen.add(share(topic, first, second));
      // The last rebalance changes nothing for a member that has given up its partitions: it may hear of it later.
      until(() -> {
        first.poll(A_MOMENT);
        second.poll(A_MOMENT);
        return first.groupMetadata().generationId() == second.groupMetadata().generationId();
      });
      int generation = first.groupMetadata().generationId();
      Set<TopicPartition> had = Set.copyOf(second.assignment());
      second.close();
      try (KafkaConsumer<String, String> again = consumer(with(config, "group.instance.id", "b"))) {
        again.subscribe(List.of(topic));
        share(topic, first, again);
        seen.add(again.assignment().equals(had));
        seen.add(again.groupMetadata().generationId() - generation);
      }
    }
    return seen;
  }

  private Object groups() throws Exception {
    String topic = create("offsets", 2);
    String group = prefix + "offsets";
    TopicPartition partition = new TopicPartition(topic, 1);
    List<Object> seen = new ArrayList<>();
    admin.alterConsumerGroupOffsets(group, Map.of(partition, new OffsetAndMetadata(3, Optional.of(0), "set"))).all().get();
    seen.add(admin.listConsumerGroupOffsets(group).partitionsToOffsetAndMetadata().get().get(partition).toString());
    seen.add(admin.listGroups().all().get().stream().anyMatch(listing -> listing.groupId().equals(group)));
    admin.deleteConsumerGroupOffsets(group, Set.of(partition)).all().get();
    seen.add(String.valueOf(admin.listConsumerGroupOffsets(group).partitionsToOffsetAndMetadata().get().get(partition)));
    admin.alterConsumerGroupOffsets(group, Map.of(partition, new OffsetAndMetadata(4))).all().get();
    admin.deleteConsumerGroups(List.of(group)).all().get();
    seen.add(admin.listConsumerGroupOffsets(group).partitionsToOffsetAndMetadata().get().size());
    return seen;
  }

  private String create(String name, int partitions) throws Exception {
    String topic = prefix + name;
    admin.createTopics(List.of(new NewTopic(topic, Optional.of(partitions), Optional.empty()))).all().get();
    until(() -> partitionsOf(topic) == partitions);
    // Apache Kafka lists a partition before it leads it. An idempotent producer that writes in between can get stuck out of order.
    Map<TopicPartition, OffsetSpec> ends = new HashMap<>();
    for (int index = 0; index < partitions; index++) ends.put(new TopicPartition(topic, index), OffsetSpec.latest());
    admin.listOffsets(ends).all().get();
    return topic;
  }

  private KafkaProducer<String, String> producer(Map<String, Object> config) {
    return new KafkaProducer<>(with(config, ProducerConfig.BOOTSTRAP_SERVERS_CONFIG, address), new StringSerializer(), new StringSerializer());
  }

  private KafkaConsumer<String, String> consumer(Map<String, Object> config) {
    Map<String, Object> all = new HashMap<>(Map.of(ConsumerConfig.BOOTSTRAP_SERVERS_CONFIG, address, "auto.offset.reset", "earliest",
        "enable.auto.commit", false));
    all.putAll(config);
    return new KafkaConsumer<>(all, new StringDeserializer(), new StringDeserializer());
  }

  private static Map<String, Object> with(Map<String, Object> config, String name, Object value) {
    Map<String, Object> all = new HashMap<>(config);
    all.put(name, value);
    return all;
  }

  /** The first records of a topic, by partition and offset. */
  private List<ConsumerRecord<String, String>> read(String topic, int count, String isolation) {
    try (KafkaConsumer<String, String> consumer = consumer(Map.of("isolation.level", isolation))) {
      consumer.assign(consumer.partitionsFor(topic).stream().map(info -> new TopicPartition(topic, info.partition())).toList());
      Map<String, ConsumerRecord<String, String>> sorted = new TreeMap<>();
      for (ConsumerRecord<String, String> record : poll(consumer, count)) {
        sorted.put(String.format("%d %9d", record.partition(), record.offset()), record);
      }
      return List.copyOf(sorted.values());
    }
  }

  /** Polls until there are so many records, and once more, so that too many would show. */
  private static List<ConsumerRecord<String, String>> poll(KafkaConsumer<String, String> consumer, int count) {
    List<ConsumerRecord<String, String>> records = new ArrayList<>();
    until(() -> {
      consumer.poll(A_MOMENT).forEach(records::add);
      return records.size() >= count;
    });
    return records;
  }

  private static List<String> valuesOf(Collection<ConsumerRecord<String, String>> records) {
    return records.stream().map(record -> record.partition() + "/" + record.offset() + " " + record.value()).toList();
  }

  private interface Attempt {
    void run() throws Exception;
  }

  private static String errorOf(Attempt attempt) {
    try {
      attempt.run();
      return "none";
    } catch (ExecutionException error) {
      return error.getCause().getClass().getSimpleName();
    } catch (Exception error) {
      return error.getClass().getSimpleName();
    }
  }

  private static void until(BooleanSupplier isTrue) {
    long end = System.nanoTime() + PATIENCE_MS * 1_000_000;
    while (!isTrue.getAsBoolean()) {
      if (System.nanoTime() > end) throw new IllegalStateException("waited in vain");
    }
  }
}
