import java.util.List;
import java.util.Map;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.connect.connector.Task;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.source.SourceConnector;
import org.apache.kafka.connect.source.SourceRecord;
import org.apache.kafka.connect.source.SourceTask;

/** A source that writes ten numbers per second to the topic `numbers`. It prints when its task starts, and each number that is stored. */
public final class CountingConnector extends SourceConnector {
  public String version() {
    return "1";
  }

  public ConfigDef config() {
    return new ConfigDef();
  }

  public Class<? extends Task> taskClass() {
    return Counting.class;
  }

  public List<Map<String, String>> taskConfigs(int most) {
    return List.of(Map.of());
  }

  public void start(Map<String, String> config) {}

  public void stop() {}

  public static final class Counting extends SourceTask {
    private long count;

    public String version() {
      return "1";
    }

    public void start(Map<String, String> config) {
      System.out.println("task started");
    }

    public void stop() {}

    public List<SourceRecord> poll() throws InterruptedException {
      Thread.sleep(100);
      count += 1;
      return List.of(new SourceRecord(Map.of(), Map.of("count", count), "numbers", Schema.STRING_SCHEMA, String.valueOf(count)));
    }

    public void commitRecord(SourceRecord record, org.apache.kafka.clients.producer.RecordMetadata stored) {
      System.out.println("stored " + record.value());
    }
  }
}
