// Runs Kafka's benchmarks one after another in one JVM, so that the client stays warm too.
// Each line of input has a tool's class and its arguments. The line `done` follows its output.
// The tools in the `switch` are ours: Kafka's count no commits, and its TopicCommand ends the JVM.

import java.io.BufferedReader;
import java.io.FileReader;
import java.io.InputStreamReader;
import java.lang.reflect.Method;
import java.time.Duration;
import java.time.Instant;
import java.util.Arrays;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.CyclicBarrier;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.LongAdder;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

public class Benchmarks {
    public static void main(String[] unused) throws Exception {
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            String[] words = line.split(" +");
            switch (words[0]) {
                case "Create" -> create(List.of(words));
                case "Delete" -> delete(List.of(words));
                case "Commits" -> commits(List.of(words));
                case "Count" -> count(List.of(words));
                default -> runTool(words);
            }
            System.out.println("done");
        }
    }

    static void runTool(String[] words) throws Exception {
        // This tool's `main` would end the JVM.
        String name = words[0].equals("EndToEndLatency") ? "execute" : "main";
        Class<?> tool = Class.forName("org.apache.kafka.tools." + words[0]);
        Method entry = tool.getDeclaredMethod(name, String[].class);
        entry.setAccessible(true);
        entry.invoke(null, (Object) Arrays.copyOfRange(words, 1, words.length));
    }

    static String flag(List<String> words, String name) {
        return words.get(words.indexOf(name) + 1);
    }

    static int number(List<String> words, String name) {
        return Integer.parseInt(flag(words, name));
    }

    static Properties settings(List<String> words) throws Exception {
        Properties settings = new Properties();
        if (words.contains("--command-config")) {
            try (var file = new FileReader(flag(words, "--command-config"))) {
                settings.load(file);
            }
        }
        settings.put("bootstrap.servers", flag(words, "--bootstrap-server"));
        return settings;
    }

    static void create(List<String> words) throws Exception {
        var topic = new NewTopic(flag(words, "--topic"), number(words, "--partitions"), (short) 3);
        if (words.contains("--config")) {
            String[] pair = flag(words, "--config").split("=");
            topic.configs(Map.of(pair[0], pair[1]));
        }
        try (var admin = Admin.create(settings(words))) {
            admin.createTopics(List.of(topic)).all().get();
        }
    }

    static void delete(List<String> words) throws Exception {
        try (var admin = Admin.create(settings(words))) {
            admin.deleteTopics(List.of(flag(words, "--topic"))).all().get();
        }
    }

    static void commits(List<String> words) throws Exception {
        int producers = number(words, "--producers");
        var start = new CyclicBarrier(producers);
        var records = new LongAdder();
        Callable<Double> task = () -> commitsPerSecond(words, start, records);
        var pool = Executors.newFixedThreadPool(producers);
        var rates = pool.invokeAll(Collections.nCopies(producers, task));
        pool.shutdown();
        double total = 0;
        for (var rate : rates) {
            total += rate.get();
        }
        System.out.printf("%f commits/sec, %d records%n", total, records.sum());
    }

    // Commits one transaction after another, each with a record for every partition. The producer
    // connects during a first round, which lasts a fifth as long and does not count.
    static double commitsPerSecond(List<String> words, CyclicBarrier start, LongAdder records)
            throws Exception {
        Properties settings = settings(words);
        settings.put("transactional.id", UUID.randomUUID().toString());
        String topic = flag(words, "--topic");
        byte[] value = new byte[number(words, "--record-size")];
        long nanos = TimeUnit.SECONDS.toNanos(number(words, "--seconds"));
        var bytes = new ByteArraySerializer();
        try (var producer = new KafkaProducer<>(settings, bytes, bytes)) {
            producer.initTransactions();
            int partitions = producer.partitionsFor(topic).size();
            double rate = 0;
            for (long limit : new long[] {nanos / 5, nanos}) {
                start.await(3, TimeUnit.MINUTES);
                long began = System.nanoTime();
                long count = 0;
                for (; System.nanoTime() - began < limit; count++) {
                    producer.beginTransaction();
                    for (int partition = 0; partition < partitions; partition++) {
                        producer.send(new ProducerRecord<>(topic, partition, null, value));
                    }
                    producer.commitTransaction();
                }
                rate = count * 1e9 / (System.nanoTime() - began);
                records.add(count * partitions);
            }
            return rate;
        }
    }

    // Counts a topic's committed records. A commit shows only after its answer, so the consumer
    // waits for up to a minute while it has fewer than --num-records.
    static void count(List<String> words) throws Exception {
        Properties settings = settings(words);
        settings.put("isolation.level", "read_committed");
        settings.put("auto.offset.reset", "earliest");
        settings.put("fetch.max.wait.ms", "20");
        int expected = number(words, "--num-records");
        var bytes = new ByteArrayDeserializer();
        try (var consumer = new KafkaConsumer<>(settings, bytes, bytes)) {
            var partitions = consumer.partitionsFor(flag(words, "--topic")).stream()
                    .map(it -> new TopicPartition(it.topic(), it.partition())).toList();
            consumer.assign(partitions);
            var ends = consumer.endOffsets(partitions);
            long count = 0;
            Instant progressed = Instant.now();
            while (Instant.now().isBefore(progressed.plusSeconds(60)) && (count < expected
                    || partitions.stream().anyMatch(it -> consumer.position(it) < ends.get(it)))) {
                var records = consumer.poll(Duration.ofMillis(100));
                count += records.count();
                if (!records.isEmpty()) {
                    progressed = Instant.now();
                }
            }
            System.out.println(count + " records");
        }
    }
}
