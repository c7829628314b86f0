# The rate 0 asks for the highest rate that the cluster sustains. `--max-p99` sets a stricter bound.
name: The highest rate of small events

topics: 2
partitionsPerTopic: 12
producersPerTopic: 4
producerRate: 0

messageSize: 250
useRandomizedPayloads: true
randomBytesRatio: 1

subscriptionsPerTopic: 1
consumerPerSubscription: 2

warmupDurationMinutes: 0
testDurationMinutes: 1
