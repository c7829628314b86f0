// Runs Kafka's benchmarks one after another in one JVM, so that the client stays warm too.
// Each line of input has a tool's class and its arguments. The line `done` follows its output.
// No tool of Kafka counts commits, so `Commits` is ours.

import java.io.BufferedReader;
import java.io.FileReader;
import java.io.InputStreamReader;
import java.lang.reflect.Method;
import java.util.Arrays;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;

public class Benchmarks {
    public static void main(String[] unused) throws Exception {
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            String[] words = line.split(" +");
            if (words[0].equals("Commits")) {
                commits(List.of(words));
            } else {
                runTool(words);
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

    // Commits one transaction after another, each with a record for every partition. The first
    // fifth of the time does not count.
    static void commits(List<String> words) throws Exception {
        Properties settings = new Properties();
        if (words.contains("--command-config")) {
            settings.load(new FileReader(flag(words, "--command-config")));
        }
        String topic = flag(words, "--topic");
        settings.put("bootstrap.servers", flag(words, "--bootstrap-server"));
        settings.put("transactional.id", topic);
        byte[] value = new byte[Integer.parseInt(flag(words, "--record-size"))];
        long nanos = Long.parseLong(flag(words, "--seconds")) * 1_000_000_000;
        var bytes = new ByteArraySerializer();
        try (var producer = new KafkaProducer<>(settings, bytes, bytes)) {
            producer.initTransactions();
            int partitions = producer.partitionsFor(topic).size();
            for (long limit : new long[] {nanos / 5, nanos - nanos / 5}) {
                long began = System.nanoTime(), count = 0;
                for (; System.nanoTime() - began < limit; count++) {
                    producer.beginTransaction();
                    for (int partition = 0; partition < partitions; partition++) {
                        producer.send(new ProducerRecord<>(topic, partition, null, value));
                    }
                    producer.commitTransaction();
                }
                System.out.println(count * 1e9 / (System.nanoTime() - began) + " commits/sec");
            }
        }
    }
}
