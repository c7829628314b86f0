// The part of test_access.py for the Java client. Takes PROPERTIES TOPIC GROUP.

import java.time.Duration;
import java.util.List;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.common.utils.Utils;

public class Login {
    public static void main(String[] args) throws Exception {
        var settings = Utils.loadProps(args[0]);
        var out = new StringSerializer();
        var in = new StringDeserializer();
        try (var producer = new KafkaProducer<String, String>(settings, out, out)) {
            producer.send(new ProducerRecord<>(args[1], "hello")).get();
            settings.put("group.id", args[2]);
            settings.put("auto.offset.reset", "earliest");
            try (var consumer = new KafkaConsumer<String, String>(settings, in, in)) {
                consumer.subscribe(List.of(args[1]));
                while (consumer.poll(Duration.ofSeconds(1)).isEmpty()) {}
                consumer.commitSync();
            }
            System.out.println("OK");
        } catch (Exception failure) {
            Throwable cause = failure;
            while (cause.getCause() != null) cause = cause.getCause();
            System.out.println(Errors.forException(cause).name() + ": " + cause);
        }
    }
}
