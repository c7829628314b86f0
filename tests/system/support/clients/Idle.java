// Takes BOOTSTRAP TOPIC PARTITIONS CONSUMERS. Each consumer follows all partitions with the default
// settings, and prints each value.

import java.time.Duration;
import java.util.Map;
import java.util.concurrent.Phaser;
import java.util.stream.IntStream;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

public class Idle {
    public static void main(String[] args) {
        Map<String, Object> settings = Map.of("bootstrap.servers", args[0]);
        var partitions = IntStream.range(0, Integer.parseInt(args[2]))
            .mapToObj(n -> new TopicPartition(args[1], n)).toList();
        var text = new StringDeserializer();
        // Hundreds of polling threads would starve the one that creates the others.
        var created = new Phaser(1);
        for (int i = 0; i < Integer.parseInt(args[3]); i++) {
            var consumer = new KafkaConsumer<String, String>(settings, text, text);
            consumer.assign(partitions);
            for (var partition : partitions) consumer.seek(partition, 0L);
            new Thread(() -> {
                created.awaitAdvance(0);
                while (true) {
                    for (var next : consumer.poll(Duration.ofMinutes(1))) {
                        System.out.println(next.value());
                    }
                }
            }).start();
        }
        created.arrive();
    }
}
