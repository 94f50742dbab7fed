# The OpenMessaging Benchmark's Kafka driver, for one broker on loopback.
name: loopback
driverClass: io.openmessaging.benchmark.driver.kafka.KafkaBenchmarkDriver
replicationFactor: 1

# The driver never deletes its topics. Records expire after the run, so that deletion does not disturb it.
topicConfig: |
  retention.ms=300000
  segment.ms=300000

commonConfig: |
  bootstrap.servers=127.0.0.1:9092

producerConfig: |
  acks=all
  enable.idempotence=true
  linger.ms=0

# Without automatic commits, the driver commits after every poll that returns records.
consumerConfig: |
  auto.offset.reset=earliest
  enable.auto.commit=true
