// Gives kafka-go the verbs of verbs.go.
package main

import (
	"context"
	"crypto/tls"
	"errors"
	"time"

	"github.com/segmentio/kafka-go"
	"github.com/segmentio/kafka-go/sasl"
	"github.com/segmentio/kafka-go/sasl/plain"
	"github.com/segmentio/kafka-go/sasl/scram"
)

// Kafka's number for the source of a setting that somebody has set on the topic.
const setOnTopic = 1

var forever = context.Background()

func newWriter() *kafka.Writer {
	return &kafka.Writer{Addr: kafka.TCP(brokers...), Topic: topic, RequiredAcks: kafka.RequireAll}
}

func write(codec string, records []record) {
	writer := newWriter()
	check(writer.Compression.UnmarshalText([]byte(codec)))
	var messages []kafka.Message
	for _, it := range records {
		message := kafka.Message{Key: toBytes(it.Key), Value: toBytes(it.Value)}
		for _, header := range it.Headers {
			message.Headers = append(message.Headers,
				kafka.Header{Key: header[0], Value: []byte(header[1])})
		}
		messages = append(messages, message)
	}
	check(writer.WriteMessages(forever, messages...))
	check(writer.Close())
}

func toRecord(it kafka.Message) record {
	var headers [][2]string
	for _, header := range it.Headers {
		headers = append(headers, [2]string{header.Key, string(header.Value)})
	}
	return record{it.Partition, it.Offset, toText(it.Key), toText(it.Value), headers}
}

func startReaders(records chan<- record) {
	for _, partition := range must(kafka.LookupPartitions(forever, "tcp", brokers[0], topic)) {
		config := kafka.ReaderConfig{Brokers: brokers, Topic: topic, Partition: partition.ID}
		reader := kafka.NewReader(config)
		go func() {
			for {
				records <- toRecord(must(reader.ReadMessage(forever)))
			}
		}()
	}
}

func readFrom(at int64, isTime bool, records chan<- record) {
	reader := kafka.NewReader(kafka.ReaderConfig{Brokers: brokers, Topic: topic})
	if isTime {
		check(reader.SetOffsetAt(forever, time.UnixMilli(at)))
	} else {
		check(reader.SetOffset(at))
	}
	for {
		records <- toRecord(must(reader.ReadMessage(forever)))
	}
}

func member(ctx context.Context, group string) {
	reader := kafka.NewReader(kafka.ReaderConfig{Brokers: brokers, Topic: topic, GroupID: group,
		CommitInterval: time.Second})
	for {
		message, err := reader.FetchMessage(ctx)
		if errors.Is(err, context.Canceled) {
			break
		}
		check(reader.CommitMessages(forever, must(message, err)))
		show(toRecord(message))
	}
	check(reader.Close())
}

func manage() {
	client := &kafka.Client{Addr: kafka.TCP(brokers...), Timeout: time.Minute}
	var partitions []kafka.Partition
	describe := func() (replicas []int, settings map[string]string, err error) {
		known := must(client.Metadata(forever, &kafka.MetadataRequest{Topics: []string{topic}}))
		partitions = known.Topics[0].Partitions
		for _, partition := range partitions {
			replicas = append(replicas, len(partition.Replicas))
		}
		resource := must(client.DescribeConfigs(forever, &kafka.DescribeConfigsRequest{
			Resources: []kafka.DescribeConfigRequestResource{
				{ResourceType: kafka.ResourceTypeTopic, ResourceName: topic}}})).Resources[0]
		settings = map[string]string{}
		for _, it := range resource.ConfigEntries {
			if it.ConfigSource == setOnTopic {
				settings[it.ConfigName] = it.ConfigValue
			}
		}
		return replicas, settings, resource.Error
	}

	policy := []kafka.ConfigEntry{{ConfigName: "cleanup.policy", ConfigValue: "delete"}}
	must(client.CreateTopics(forever, &kafka.CreateTopicsRequest{Topics: []kafka.TopicConfig{
		{Topic: topic, NumPartitions: 1, ReplicationFactor: 3, ConfigEntries: policy}}}))
	readsBack("[3] map[cleanup.policy:delete]", describe)
	flush := []kafka.AlterConfigRequestConfig{{Name: "flush.ms", Value: "5"}}
	must(client.AlterConfigs(forever, &kafka.AlterConfigsRequest{
		Resources: []kafka.AlterConfigRequestResource{
			{ResourceType: kafka.ResourceTypeTopic, ResourceName: topic, Configs: flush}}}))
	readsBack("[3] map[flush.ms:5]", describe)
	must(client.CreatePartitions(forever, &kafka.CreatePartitionsRequest{
		Topics: []kafka.TopicPartitionsConfig{{Name: topic, Count: 2}}}))
	readsBack("[3 3] map[flush.ms:5]", describe)
	two := []int{partitions[0].Replicas[0].ID, partitions[0].Replicas[1].ID}
	must(client.AlterPartitionReassignments(forever, &kafka.AlterPartitionReassignmentsRequest{
		Topic: topic, Timeout: time.Minute,
		Assignments: []kafka.AlterPartitionReassignmentsRequestAssignment{
			{PartitionID: 0, BrokerIDs: two}, {PartitionID: 1, BrokerIDs: two}}}))
	readsBack("[2 2] map[flush.ms:5]", describe)
	gone := must(client.DeleteTopics(forever, &kafka.DeleteTopicsRequest{Topics: []string{topic}}))
	check(gone.Errors[topic])
}

func visit(group, mechanism, user, password string) error {
	login := map[string]sasl.Mechanism{
		"PLAIN":         plain.Mechanism{Username: user, Password: password},
		"SCRAM-SHA-256": must(scram.Mechanism(scram.SHA256, user, password)),
		"SCRAM-SHA-512": must(scram.Mechanism(scram.SHA512, user, password)),
	}[mechanism]
	dialer := &kafka.Dialer{TLS: &tls.Config{}, SASLMechanism: login}
	// A writer looks only at the list of all topics, so it would call a forbidden one unknown.
	if _, err := dialer.LookupPartitions(forever, "tcp", brokers[0], topic); err != nil {
		return err
	}
	writer := newWriter()
	writer.Transport = &kafka.Transport{TLS: dialer.TLS, SASL: login}
	if err := writer.WriteMessages(forever, kafka.Message{Value: []byte("hello")}); err != nil {
		return err
	}
	reader := kafka.NewReader(kafka.ReaderConfig{Brokers: brokers, Topic: topic, GroupID: group,
		Dialer: dialer, MaxAttempts: 1})
	_, err := reader.ReadMessage(forever)
	return err
}

func hasCode(err error, code int) bool { return errors.Is(err, kafka.Error(code)) }
