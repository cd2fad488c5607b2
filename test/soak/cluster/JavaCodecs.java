import java.util.Properties;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/** Writes 200 records with each codec. Arguments: brokers, CA file, user, password, topic, codecs. */
public class JavaCodecs {
  public static void main(String[] args) throws Exception {
    for (String codec : args[5].split(",")) {
      Properties config = new Properties();
      config.put("bootstrap.servers", args[0]);
      config.put("security.protocol", "SASL_SSL");
      config.put("ssl.truststore.type", "PEM");
      config.put("ssl.truststore.location", args[1]);
      config.put("sasl.mechanism", "SCRAM-SHA-512");
      config.put("sasl.jaas.config", "org.apache.kafka.common.security.scram.ScramLoginModule required username=\""
          + args[2] + "\" password=\"" + args[3] + "\";");
      config.put("compression.type", codec);
      // Batches of several blocks.
      config.put("batch.size", "500000");
      config.put("linger.ms", "500");
      try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
        for (int index = 0; index < 200; index++) {
          producer.send(new ProducerRecord<>(args[4], codec + "-" + index, (codec + index).repeat(300)));
        }
      }
    }
  }
}
