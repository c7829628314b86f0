// Takes BOOTSTRAP INPUT OUTPUT STATE_FOLDER [GUARANTEE]. Counts equal values with Kafka Streams
// until standard input closes. That needs a group, a topic for repartitioning, and a changelog.

import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;

public class Count {
    public static void main(String[] args) throws Exception {
        var settings = new Properties();
        settings.put("bootstrap.servers", args[0]);
        settings.put("application.id", "count-" + args[1]);
        settings.put("state.dir", args[3]);
        if (args.length > 4) settings.put("processing.guarantee", args[4]);
        settings.put("default.key.serde", Serdes.StringSerde.class);
        settings.put("default.value.serde", Serdes.StringSerde.class);
        settings.put("commit.interval.ms", "500");
        settings.put("repartition.purge.interval.ms", "500");
        // Streams does not leave its group, so the next run waits this long.
        settings.put("session.timeout.ms", "10000");

        var builder = new StreamsBuilder();
        builder.<String, String>stream(args[1]).groupBy((key, value) -> value).count()
            .toStream().mapValues(count -> count.toString()).to(args[2]);
        try (var streams = new KafkaStreams(builder.build(), settings)) {
            streams.start();
            System.in.read();
            if (!streams.state().isRunningOrRebalancing()) System.exit(1);
        }
    }
}
