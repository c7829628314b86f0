# A steady load with keys. Two groups read each topic, and the values compress to about half.
name: Orders with keys, read by two teams

topics: 4
partitionsPerTopic: 6
producersPerTopic: 2
producerRate: 4000
keyDistributor: RANDOM_NANO

messageSize: 600
useRandomizedPayloads: true
randomBytesRatio: 0.4
randomizedPayloadPoolSize: 5000

subscriptionsPerTopic: 2
consumerPerSubscription: 3

testDurationMinutes: 3
