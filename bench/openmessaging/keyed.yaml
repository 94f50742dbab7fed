# Many producers spread keyed records over many partitions, so batches are small. The rate is their total.
name: keyed

topics: 1
partitionsPerTopic: 100
producersPerTopic: 50
producerRate: 20000
keyDistributor: RANDOM_NANO
subscriptionsPerTopic: 1
consumerPerSubscription: 4

messageSize: 1024
useRandomizedPayloads: true
randomBytesRatio: 1.0
randomizedPayloadPoolSize: 1000

warmupDurationMinutes: 1
testDurationMinutes: 1
