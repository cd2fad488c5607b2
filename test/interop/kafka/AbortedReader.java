// For aborted-records.test.ts: prints the committed values of a partition. Arguments: address, topic, and the offset to begin at.
import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

public class AbortedReader {
  public static void main(String[] args) {
    Map<String, Object> config = Map.of("bootstrap.servers", args[0], "isolation.level", "read_committed");
    var partition = new TopicPartition(args[1], 0);
    try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
      consumer.assign(List.of(partition));
      consumer.seek(partition, Long.parseLong(args[2]));
      while (true) {
        for (var record : consumer.poll(Duration.ofMillis(100))) {
          System.out.println(record.value());
          if (record.value().equals("last")) return;
        }
      }
    }
  }
}
