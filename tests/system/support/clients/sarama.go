// Gives Sarama the verbs of verbs.go.
package main

import (
	"context"
	"errors"

	"github.com/IBM/sarama"
	"github.com/xdg-go/scram"
)

func newConfig() *sarama.Config {
	config := sarama.NewConfig()
	config.Producer.Return.Successes = true
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	return config
}

func encoder(text *string) sarama.Encoder {
	if text == nil {
		return nil
	}
	return sarama.StringEncoder(*text)
}

func write(codec string, records []record) {
	config := newConfig()
	check(config.Producer.Compression.UnmarshalText([]byte(codec)))
	var messages []*sarama.ProducerMessage
	for _, it := range records {
		message := &sarama.ProducerMessage{Topic: topic}
		message.Key, message.Value = encoder(it.Key), encoder(it.Value)
		for _, header := range it.Headers {
			message.Headers = append(message.Headers,
				sarama.RecordHeader{Key: []byte(header[0]), Value: []byte(header[1])})
		}
		messages = append(messages, message)
	}
	// Two partitions may race to open one connection. Sarama then closes it with requests in
	// flight, and resends them without idempotence. So this opens the connections first.
	client := must(sarama.NewClient(brokers, config))
	for _, broker := range client.Brokers() {
		must(must(client.Broker(broker.ID())).Connected())
	}
	producer := must(sarama.NewSyncProducerFromClient(client))
	err := producer.SendMessages(messages)
	if failures, ok := err.(sarama.ProducerErrors); ok {
		err = failures[0]
	}
	check(err)
	check(producer.Close())
}

func toRecord(it *sarama.ConsumerMessage) record {
	var headers [][2]string
	for _, header := range it.Headers {
		headers = append(headers, [2]string{string(header.Key), string(header.Value)})
	}
	return record{int(it.Partition), it.Offset, toText(it.Key), toText(it.Value), headers}
}

func startReaders(records chan<- record) {
	consumer := must(sarama.NewConsumer(brokers, newConfig()))
	for _, partition := range must(consumer.Partitions(topic)) {
		reader := must(consumer.ConsumePartition(topic, partition, sarama.OffsetOldest))
		go func() {
			for message := range reader.Messages() {
				records <- toRecord(message)
			}
		}()
	}
}

func readFrom(at int64, isTime bool, records chan<- record) {
	client := must(sarama.NewClient(brokers, newConfig()))
	if isTime {
		at = must(client.GetOffset(topic, 0, at))
	}
	reader := must(must(sarama.NewConsumerFromClient(client)).ConsumePartition(topic, 0, at))
	for message := range reader.Messages() {
		records <- toRecord(message)
	}
}

type handler func(record)
type session = sarama.ConsumerGroupSession

func (handler) Setup(session) error   { return nil }
func (handler) Cleanup(session) error { return nil }
func (handle handler) ConsumeClaim(own session, claim sarama.ConsumerGroupClaim) error {
	for message := range claim.Messages() {
		own.MarkMessage(message, "")
		handle(toRecord(message))
	}
	return nil
}

func consume(ctx context.Context, config *sarama.Config, group string, handle handler) error {
	consumer := must(sarama.NewConsumerGroup(brokers, group, config))
	for ctx.Err() == nil {
		if err := consumer.Consume(ctx, []string{topic}, handle); err != nil {
			return err
		}
	}
	return consumer.Close()
}

func member(ctx context.Context, group string) { check(consume(ctx, newConfig(), group, show)) }

func manage() {
	config := newConfig()
	config.Version = sarama.MaxVersion
	admin := must(sarama.NewClusterAdmin(brokers, config))
	describe := func() (replicas []int, settings map[string]string, err error) {
		for _, partition := range must(admin.DescribeTopics([]string{topic}))[0].Partitions {
			replicas = append(replicas, len(partition.Replicas))
		}
		resource := sarama.ConfigResource{Type: sarama.TopicResource, Name: topic}
		entries, err := admin.DescribeConfig(resource)
		settings = map[string]string{}
		for _, it := range entries {
			if it.Source == sarama.SourceTopic {
				settings[it.Name] = it.Value
			}
		}
		return replicas, settings, err
	}
	only := func(key, value string) map[string]*string { return map[string]*string{key: &value} }

	check(admin.CreateTopic(topic, &sarama.TopicDetail{NumPartitions: 1, ReplicationFactor: 3,
		ConfigEntries: only("cleanup.policy", "delete")}, false))
	readsBack("[3] map[cleanup.policy:delete]", describe)
	check(admin.AlterConfig(sarama.TopicResource, topic, only("flush.ms", "5"), false))
	readsBack("[3] map[flush.ms:5]", describe)
	check(admin.CreatePartitions(topic, 2, nil, false))
	readsBack("[3 3] map[flush.ms:5]", describe)
	two := must(admin.DescribeTopics([]string{topic}))[0].Partitions[0].Replicas[:2]
	check(admin.AlterPartitionReassignments(topic, [][]int32{two, two}))
	readsBack("[2 2] map[flush.ms:5]", describe)
	must(admin.ListPartitionReassignments(topic, []int32{0, 1}))
	must(admin.DescribeLogDirs(two[:1]))
	check(admin.DeleteTopic(topic))
}

type scramClient struct {
	hash scram.HashGeneratorFcn
	*scram.ClientConversation
}

func (it *scramClient) Begin(user, password, actsAs string) error {
	it.ClientConversation = must(it.hash.NewClient(user, password, actsAs)).NewConversation()
	return nil
}

func visit(group, mechanism, user, password string) error {
	hashes := map[string]scram.HashGeneratorFcn{
		"SCRAM-SHA-256": scram.SHA256,
		"SCRAM-SHA-512": scram.SHA512,
	}
	config := newConfig()
	config.Producer.Idempotent, config.Producer.RequiredAcks = true, sarama.WaitForAll
	config.Net.MaxOpenRequests, config.Net.TLS.Enable = 1, true
	config.Consumer.Return.Errors = true
	login := &config.Net.SASL
	login.Enable, login.User, login.Password = true, user, password
	login.Mechanism = sarama.SASLMechanism(mechanism)
	login.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient {
		return &scramClient{hash: hashes[mechanism]}
	}
	producer, err := sarama.NewSyncProducer(brokers, config)
	if err != nil {
		return err
	}
	message := &sarama.ProducerMessage{Topic: topic, Value: sarama.StringEncoder("hello")}
	if _, _, err := producer.SendMessage(message); err != nil {
		return err
	}
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	return consume(ctx, config, group, func(record) { stop() })
}

func hasCode(err error, code int) bool { return errors.Is(err, sarama.KError(code)) }
