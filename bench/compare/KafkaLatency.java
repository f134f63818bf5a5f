import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.locks.LockSupport;
import java.util.stream.IntStream;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;

/**
 * Sends 1 KiB at a fixed rate to a topic with three replicas, and prints percentiles of the time from when a message was due
 * until a consumer had it. Arguments: server, partitions, rate, seconds of warm-up, seconds, fsync.
 */
public class KafkaLatency {
  public static void main(String[] args) throws Exception {
    int partitions = Integer.parseInt(args[1]), rate = Integer.parseInt(args[2]);
    int warm = (int) (rate * Double.parseDouble(args[3])), all = warm + (int) (rate * Double.parseDouble(args[4]));
    String topic = "latency-" + System.currentTimeMillis();
    Map<String, Object> server = Map.of("bootstrap.servers", args[0]);
    try (Admin admin = Admin.create(server)) {
      Map<String, String> flush = Boolean.parseBoolean(args[5]) ? Map.of("flush.messages", "1") : Map.of();
      admin.createTopics(List.of(new NewTopic(topic, partitions, (short) 3).configs(flush))).all().get();
    }
    var consumer = new KafkaConsumer<>(server, new ByteArrayDeserializer(), new ByteArrayDeserializer());
    var queues = IntStream.range(0, partitions).mapToObj(p -> new TopicPartition(topic, p)).toList();
    consumer.assign(queues);
    queues.forEach(q -> consumer.seek(q, 0));
    var sender = new Thread(() -> send(args[0], topic, partitions, rate, all));
    sender.setDaemon(true);
    sender.start();

    long[] nanos = new long[all];
    for (int got = 0; got < all; ) {
      var records = consumer.poll(Duration.ofMinutes(1));
      long now = System.nanoTime();
      if (records.isEmpty()) throw new IllegalStateException("only " + got + " of " + all + " messages came");
      for (var r : records) {
        var body = ByteBuffer.wrap(r.value());
        nanos[body.getInt()] = now - body.getLong();
        got++;
      }
    }
    Arrays.sort(nanos, warm, all);
    var json = new StringJoiner(",", "{", "}").add("\"count\":" + (all - warm)).add("\"max_us\":" + nanos[all - 1] / 1000);
    for (String p : List.of("50", "90", "99", "99.9", "99.99")) {
      int at = warm + (int) (Double.parseDouble(p) / 100 * (all - warm));
      json.add("\"p" + p.replace('.', '_') + "_us\":" + nanos[at] / 1000);
    }
    System.out.println(json);
  }

  static void send(String server, String topic, int partitions, int rate, int count) {
    Map<String, Object> settings = Map.of("bootstrap.servers", server, "acks", "all", "linger.ms", 0);
    try (var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer())) {
      producer.partitionsFor(topic);
      long start = System.nanoTime();
      for (int i = 0; i < count; i++) {
        long due = start + i * 1_000_000_000L / rate;
        while (System.nanoTime() < due) LockSupport.parkNanos(due - System.nanoTime());
        producer.send(new ProducerRecord<>(topic, i % partitions, null, ByteBuffer.allocate(1024).putInt(i).putLong(due).array()));
      }
    }
  }
}
