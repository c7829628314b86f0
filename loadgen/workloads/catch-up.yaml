# A group stops until it is 2 GiB behind. It then catches up while the producers go on.
name: A group catches up after an outage

topics: 1
partitionsPerTopic: 12
producersPerTopic: 3
producerRate: 5000

messageSize: 4096
useRandomizedPayloads: true
randomBytesRatio: 1

subscriptionsPerTopic: 1
consumerPerSubscription: 4
consumerBacklogSizeGB: 2

testDurationMinutes: 1
