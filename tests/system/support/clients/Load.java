// Writes and follows a topic with the Java client, as kafka_load.py describes.

import java.time.Duration;
import java.time.Instant;
import java.util.*;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.LockSupport;
import java.util.stream.IntStream;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class Load {
    static final List<Double> sent = Collections.synchronizedList(new ArrayList<>());
    static final Queue<List<Number>> acked = new ConcurrentLinkedQueue<>();
    static final Queue<List<Number>> read = new ConcurrentLinkedQueue<>();
    static final AtomicInteger errors = new AtomicInteger();

    public static void main(String[] args) throws Exception {
        String bootstrap = args[0], topic = args[1];
        int partitions = Integer.parseInt(args[2]), rate = Integer.parseInt(args[3]);
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            System.exit(1);
        });
        new Thread(() -> follow(bootstrap, topic, partitions, 3 * rate)).start();
        Thread input = new Thread(() -> answerInput(partitions));
        input.start();

        Map<String, Object> settings = Map.of("bootstrap.servers", bootstrap, "linger.ms", "0");
        var text = new StringSerializer();
        var producer = new KafkaProducer<String, String>(settings, text, text);
        producer.partitionsFor(topic);
        long began = System.nanoTime();
        while (input.isAlive()) {
            int n = sent.size();
            LockSupport.parkNanos(began + n * 1_000_000_000L / rate - System.nanoTime());
            String value = String.format("%-1024s", n);
            var next = new ProducerRecord<String, String>(topic, n % partitions, null, value);
            sent.add(now());
            producer.send(next, (place, error) -> {
                if (error == null && place.offset() != n / partitions) {
                    error = new IllegalStateException("record " + n + " was acked at " + place);
                }
                if (error == null) {
                    acked.add(List.<Number>of(n, now()));
                } else {
                    error.printStackTrace();
                    errors.incrementAndGet();
                }
            });
        }
        producer.flush();
        for (int i = 0; i < 900 && read.size() < sent.size(); i++) Thread.sleep(100);

        Object retries = producer.metrics().values().stream()
            .filter(it -> it.metricName().group().equals("producer-metrics"))
            .filter(it -> it.metricName().name().equals("record-retry-total"))
            .findFirst().orElseThrow().metricValue();
        System.out.printf(
            "{\"sent\": %s, \"acked\": %s, \"read\": %s, \"retries\": %s, \"errors\": %s}%n",
            sent, acked, read, retries, errors);
        System.exit(0);
    }

    static void answerInput(int partitions) {
        for (var input = new Scanner(System.in); input.hasNextLine(); input.nextLine()) {
            int first = sent.size();
            for (var events : List.of(acked, read)) {
                while (events.stream().mapToInt(it -> it.get(0).intValue()).filter(n -> n >= first)
                        .map(n -> n % partitions).distinct().count() < partitions) {
                    LockSupport.parkNanos(50_000_000);
                }
            }
            System.out.println("served");
        }
    }

    static void follow(String bootstrap, String topic, int partitions, int readyAt) {
        Map<String, Object> settings =
            Map.of("bootstrap.servers", bootstrap, "auto.offset.reset", "none");
        var text = new StringDeserializer();
        var consumer = new KafkaConsumer<String, String>(settings, text, text);
        var all = IntStream.range(0, partitions).mapToObj(n -> new TopicPartition(topic, n));
        consumer.assign(all.toList());
        for (var partition : consumer.assignment()) consumer.seek(partition, 0L);
        int count = 0;
        while (true) {
            for (var next : consumer.poll(Duration.ofSeconds(1))) {
                read.add(List.<Number>of(Integer.parseInt(next.value().trim()), now()));
                if (++count == readyAt) System.out.println("ready");
            }
        }
    }

    static double now() {
        Instant now = Instant.now();
        return now.getEpochSecond() + now.getNano() / 1e9;
    }
}
