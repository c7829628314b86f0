// Takes BOOTSTRAP INPUT OUTPUT CHECKPOINT_FOLDER [CHECKPOINT]. Copies a topic exactly once with
// Flink until standard input closes. With a checkpoint it starts from there. Without one it stalls
// between a checkpoint and its commit, so that the test can kill it there.

import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.runtime.state.StateSnapshotContext;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.operators.AbstractStreamOperator;
import org.apache.flink.streaming.api.operators.OneInputStreamOperator;
import org.apache.flink.streaming.runtime.streamrecord.StreamRecord;

public class Copy {
    public static void main(String[] args) throws Exception {
        boolean restores = args.length > 4;
        var settings = new Configuration();
        settings.setString("execution.checkpointing.interval", "500 ms");
        settings.setString("execution.checkpointing.dir", args[3]);
        settings.setString("execution.checkpointing.create-subdir", "false");
        if (restores) settings.setString("execution.state-recovery.path", args[4]);
        // A restart would hide an error of the server.
        settings.setString("restart-strategy.type", "none");
        settings.setString("rest.bind-address", "127.0.0.1");
        settings.setString("jobmanager.bind-host", "127.0.0.1");
        settings.setString("io.tmp.dirs", ".");

        var text = new SimpleStringSchema();
        var source = KafkaSource.<String>builder().setBootstrapServers(args[0])
            .setTopics(args[1]).setGroupId(args[1]).setValueOnlyDeserializer(text).build();
        var sink = KafkaSink.<String>builder().setBootstrapServers(args[0])
            .setRecordSerializer(KafkaRecordSerializationSchema.<String>builder().setTopic(args[2])
                .setKeySerializationSchema(text).setValueSerializationSchema(text).build())
            .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE).setTransactionalIdPrefix(args[2])
            .build();

        var flink = StreamExecutionEnvironment.createLocalEnvironment(1, settings);
        flink.fromSource(source, WatermarkStrategy.noWatermarks(), "source").uid("source")
            .transform("stall", Types.STRING, new Stall(!restores)).uid("stall")
            .sinkTo(sink).uid("sink");
        flink.executeAsync().getJobExecutionResult().whenComplete((result, error) -> {
            if (error != null) error.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
        System.in.read();
        Runtime.getRuntime().halt(0);
    }

    // Stops its task, which also runs the sink, behind the tenth checkpoint that has new records.
    // Prints that checkpoint's id, and the number of records at the one before and at this one.
    static class Stall extends AbstractStreamOperator<String>
            implements OneInputStreamOperator<String, String> {
        final boolean armed;
        boolean stalled;
        long records, before, checkpoints;

        Stall(boolean armed) {
            this.armed = armed;
        }

        @Override
        public void processElement(StreamRecord<String> record) throws Exception {
            if (stalled) Thread.sleep(Long.MAX_VALUE);
            records++;
            output.collect(record);
        }

        @Override
        public void snapshotState(StateSnapshotContext context) throws Exception {
            super.snapshotState(context);
            if (armed && records > before && ++checkpoints == 10) {
                stalled = true;
                // The task takes its mail in order, so the call to commit waits behind this one.
                getContainingTask().getMailboxExecutorFactory().createExecutor(0)
                    .execute(() -> Thread.sleep(Long.MAX_VALUE), "stall");
                System.out.println(context.getCheckpointId() + " " + before + " " + records);
            }
            before = records;
        }
    }
}
