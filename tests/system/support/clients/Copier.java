// Takes BOOTSTRAP INPUT OUTPUT GROUP NAME GROUP_PROTOCOL. Reads, processes and writes with the Java
// client until it is killed. test_read_process_write.py describes its records and its lines.

import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class Copier {
    static final int PARTITIONS = 4;
    static String input, output, name;
    static long attempts;

    public static void main(String[] args) throws Exception {
        input = args[1];
        output = args[2];
        name = args[4];
        Map<String, Object> reading = new HashMap<>(Map.of("bootstrap.servers", args[0],
            "group.id", args[3], "enable.auto.commit", "false", "auto.offset.reset", "earliest",
            "isolation.level", "read_committed", "group.protocol", args[5],
            "request.timeout.ms", "5000", "max.poll.records", "3",
            "max.partition.fetch.bytes", "1000"));
        if (args[5].equals("classic")) reading.put("session.timeout.ms", "10000");
        Map<String, Object> writing = Map.of("bootstrap.servers", args[0], "transactional.id", name,
            "transaction.timeout.ms", "20000", "request.timeout.ms", "2000",
            "delivery.timeout.ms", "4000", "max.block.ms", "3000", "linger.ms", "0");
        while (true) {
            var consumer = new KafkaConsumer<>(reading, new StringDeserializer(),
                new StringDeserializer());
            var producer = new KafkaProducer<>(writing, new StringSerializer(),
                new StringSerializer());
            try {
                runInstance(consumer, producer);
            } catch (KafkaException | IllegalStateException error) {
                System.out.println("restarted " + error);
            }
            producer.close(Duration.ZERO);
            consumer.close(Duration.ofSeconds(1));
        }
    }

    static void runInstance(KafkaConsumer<String, String> consumer,
            KafkaProducer<String, String> producer) throws InterruptedException {
        repeat(producer::initTransactions);
        consumer.subscribe(List.of(input));
        while (true) {
            var inputs = consumer.poll(Duration.ofSeconds(1));
            if (inputs.isEmpty()) continue;
            String attempt = name + "-" + attempts++;
            producer.beginTransaction();
            boolean hasCommitted = false;
            try {
                hasCommitted = commits(consumer, producer, inputs, attempt);
            } catch (KafkaException error) {
                error.printStackTrace();
            }
            if (!hasCommitted) {
                // After a fatal error the outcome is unknown, and this call throws.
                repeat(producer::abortTransaction);
                for (var it : inputs.partitions()) {
                    consumer.seek(it, inputs.records(it).get(0).offset());
                }
            }
            System.out.println((hasCommitted ? "committed " : "aborted ") + attempt);
            Thread.sleep(10);
        }
    }

    static boolean commits(KafkaConsumer<String, String> consumer,
            KafkaProducer<String, String> producer, ConsumerRecords<String, String> inputs,
            String attempt) throws InterruptedException {
        var ends = new HashMap<TopicPartition, OffsetAndMetadata>();
        for (var it : inputs) {
            String value = it.partition() + " " + it.offset() + " " + attempt;
            for (long target : new long[] {it.offset(), it.offset() + 1}) {
                int partition = (int) (target % PARTITIONS);
                producer.send(new ProducerRecord<>(output, partition, null, value));
            }
            var end = new OffsetAndMetadata(it.offset() + 1);
            ends.put(new TopicPartition(input, it.partition()), end);
        }
        if (Math.random() < 0.15) {
            Thread.sleep((long) (10 * Math.random()));
            return false;
        }
        repeat(() -> producer.sendOffsetsToTransaction(ends, consumer.groupMetadata()));
        repeat(producer::commitTransaction);
        return true;
    }

    static void repeat(Runnable call) {
        while (true) {
            try {
                call.run();
                return;
            } catch (TimeoutException error) {
                System.err.println(error);
            }
        }
    }
}
