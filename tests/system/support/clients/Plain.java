// Does what plain.py does, with the Java client.

import java.util.Map;
import java.util.Scanner;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

public class Plain {
    public static void main(String[] args) {
        Thread input = new Thread(() -> new Scanner(System.in).hasNext());
        input.start();
        Map<String, Object> settings = Map.of("bootstrap.servers", args[0],
            "enable.idempotence", "false", "metadata.max.age.ms", "2000");
        var text = new StringSerializer();
        int partitions = Integer.parseInt(args[2]), sent = 0;
        try (var producer = new KafkaProducer<String, String>(settings, text, text)) {
            producer.partitionsFor(args[1]);
            long began = System.nanoTime();
            while (input.isAlive()) {
                LockSupport.parkNanos(began + sent * 2_000_000L - System.nanoTime());
                String value = "java " + sent;
                producer.send(new ProducerRecord<>(args[1], sent % partitions, null, value));
                if (++sent == 1500) System.out.println("ready");
            }
        }
        System.out.println(sent);
    }
}
