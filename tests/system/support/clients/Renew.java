// The part of test_services.py for the Java client. Takes PROPERTIES, and works until its input
// ends. It then prints how many records it has written and read, and how often it got partitions.

import java.time.Duration;
import java.util.Collection;
import java.util.List;
import java.util.Properties;
import java.util.concurrent.FutureTask;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.common.utils.Utils;

public class Renew implements ConsumerRebalanceListener {
    int assignments = 0;

    public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
        assignments++;
    }

    public void onPartitionsRevoked(Collection<TopicPartition> partitions) {}

    static KafkaProducer<String, String> producer(Properties settings) {
        return new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
    }

    static Properties with(Properties settings, String key, String value) {
        var copy = (Properties) settings.clone();
        copy.put(key, value);
        return copy;
    }

    public static void main(String[] args) throws Exception {
        var settings = Utils.loadProps(args[0]);
        var input = new FutureTask<>(System.in::readAllBytes);
        new Thread(input).start();
        var listener = new Renew();
        var member = with(with(settings, "group.id", "java"), "auto.offset.reset", "earliest");
        var in = new StringDeserializer();
        int written = 0, read = 0;
        try (var busy = producer(settings);
                var idle = producer(settings);
                var atomic = producer(with(settings, "transactional.id", "java"));
                var consumer = new KafkaConsumer<>(member, in, in)) {
            atomic.initTransactions();
            idle.send(new ProducerRecord<>("java-idle", "0")).get();
            consumer.subscribe(List.of("java-busy"), listener);
            System.out.println("ready");
            for (; !input.isDone(); written++) {
                var sent = busy.send(new ProducerRecord<>("java-busy", "" + written));
                atomic.beginTransaction();
                atomic.send(new ProducerRecord<>("java-atomic", "" + written));
                atomic.commitTransaction();
                sent.get();
                read += consumer.poll(Duration.ZERO).count();
                Thread.sleep(100);
            }
            idle.send(new ProducerRecord<>("java-idle", "1")).get();
            while (read < written) read += consumer.poll(Duration.ofSeconds(1)).count();
        }
        System.out.println(written + " " + read + " " + listener.assignments);
    }
}
