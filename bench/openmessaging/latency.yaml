# One producer and one consumer use one partition at a fixed rate.
name: latency

topics: 1
partitionsPerTopic: 1
producersPerTopic: 1
producerRate: 5000
keyDistributor: NO_KEY
subscriptionsPerTopic: 1
consumerPerSubscription: 1

messageSize: 1024
useRandomizedPayloads: true
randomBytesRatio: 1.0
randomizedPayloadPoolSize: 1000

warmupDurationMinutes: 1
testDurationMinutes: 1
