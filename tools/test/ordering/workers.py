"""Runs share consumers until it is killed. The arguments are BROKERS TOPIC GROUP WORKERS JOURNAL; see journal.go."""

import os
import random
import sys
import threading
import time
import traceback

from confluent_kafka import AcknowledgeType, KafkaException, ShareConsumer

BROKERS, TOPIC, GROUP, WORKERS, JOURNAL = sys.argv[1:]
journal = os.open(JOURNAL, os.O_WRONLY | os.O_APPEND)


def write(worker, event, messages=()):
    """Appends with one system call, so that the lines of different workers do not mix."""
    fields = ["confluent-kafka", str(worker), event] + [m.value().decode() for m in messages]
    os.write(journal, (" ".join(fields) + "\n").encode())


def work(worker):
    consumer = ShareConsumer({"bootstrap.servers": BROKERS, "group.id": GROUP, "share.acknowledgement.mode": "explicit",
                              "max.poll.records": 20})
    consumer.subscribe([TOPIC])
    while True:
        messages = list(consumer.poll(1))
        if not messages:
            continue
        for m in messages:
            if m.error():
                raise KafkaException(m.error())
        write(worker, "received", messages)
        time.sleep(random.random() * 0.02)
        accepting = []
        for m in messages:
            fails = m.delivery_count() == 1 and random.random() < 0.05
            consumer.acknowledge(m, AcknowledgeType.RELEASE if fails else AcknowledgeType.ACCEPT)
            if not fails:
                accepting.append(m)
        write(worker, "accepting", accepting)  # the acknowledgements are sent by the commit
        results = consumer.commit_sync().values()
        write(worker, "confirmed" if results and all(error is None for error in results) else "refused")


def run(worker):
    try:
        work(worker)
    finally:
        traceback.print_exc()
        os._exit(1)


for i in range(int(WORKERS)):
    threading.Thread(target=run, args=(i,)).start()
