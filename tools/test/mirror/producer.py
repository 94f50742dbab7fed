"""An idempotent librdkafka producer for the scenario move. Arguments: bootstrap servers and a directory.

It writes consecutive numbers until SIGTERM, and appends those that are acknowledged to a file. The next start goes on from there.
"""
import signal
import sys
import threading

from confluent_kafka import Producer

stopping = threading.Event()
signal.signal(signal.SIGTERM, lambda *_: stopping.set())
producer = Producer({"bootstrap.servers": sys.argv[1], "enable.idempotence": True, "compression.type": "lz4", "linger.ms": 50})

with open(sys.argv[2] + "/acknowledged", "a+", buffering=1) as acknowledged:
    acknowledged.seek(0)
    number = len(acknowledged.readlines())

    def delivered(error, message):
        if error:
            sys.exit(f"failed to deliver {message.value()}: {error}")
        print(message.value().decode(), file=acknowledged)

    while not stopping.wait(0.2):
        for _ in range(5):
            producer.produce("move-orders", key=str(number), value=str(number), on_delivery=delivered)
            number += 1
        producer.poll(0)
    producer.flush()
