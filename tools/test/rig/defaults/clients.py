"""The librdkafka clients of a workload. The argument has the settings, and each line of output is an event, both in JSON."""

import itertools
import json
import os
import sys
import threading
import time
import traceback

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Producer, TopicPartition

settings = json.loads(sys.argv[1])
partitions = range(settings["partitions"])
output = threading.Lock()


def emit(kind, **fields):
    with output:
        os.write(1, (json.dumps({"kind": kind, **fields}) + "\n").encode())


def report(action, error):
    emit("error", value=f"{action}: {error}")


def emit_record(kind, message):
    if message.error():
        report(f"{message.topic()}-{message.partition()} not {kind}", message.error())
        return
    value = (message.value() or b"").decode("latin-1")
    emit(kind, topic=message.topic(), partition=message.partition(), offset=message.offset(), value=value)


def config(name, more):
    return {**settings["connection"], "client.id": name, "error_cb": lambda error: report(name, error), **more}


def produce():
    producer = Producer(config("producer", {}))
    for n in itertools.count():
        for p in partitions:
            producer.produce(settings["events"], str(n), partition=p, on_delivery=lambda _, m: emit_record("stored", m))
        time.sleep(settings["produce_interval"])
        producer.poll(0)


def poll(consumer):
    message = consumer.poll(0.5)
    if message is not None:
        emit_record("received", message)


def on_commit(error, offsets):
    error = error or next((o.error for o in offsets if o.error), None)
    if error is None:
        emit("offsets committed")
    elif error.code() != KafkaError._NO_OFFSET:
        report("commit offsets", error)


def consume_in_group():
    more = {"group.id": settings["group"], "auto.offset.reset": "earliest", "on_commit": on_commit}
    if settings["consumer_protocol"]:
        more["group.protocol"] = "consumer"
    consumer = Consumer(config("member", more))
    consumer.subscribe([settings["events"]])
    while True:
        due = time.monotonic() + settings["commit_interval"]
        while time.monotonic() < due:
            poll(consumer)
        consumer.commit(asynchronous=True)


def consume(topic):
    """Reads a topic without joining a group. librdkafka needs a group ID nevertheless, and defaults to read_committed."""
    consumer = Consumer(config(topic, {"group.id": topic, "auto.offset.reset": "earliest"}))
    consumer.assign([TopicPartition(topic, p, OFFSET_BEGINNING) for p in partitions])
    while True:
        poll(consumer)


def retry(transactional_id, call):
    while True:
        try:
            return call()
        except KafkaException as e:
            if not e.args[0].retriable():
                raise
            report(transactional_id, e.args[0])


def transact(producer, transactional_id, n):
    value = f"{transactional_id}/{n}"
    producer.begin_transaction()
    for p in partitions:
        producer.produce(settings["transfers"], value, partition=p)
    if n % settings["abort_every"] == 0:
        producer.flush()
        retry(transactional_id, producer.abort_transaction)
        return
    emit("committing", value=value)
    retry(transactional_id, producer.commit_transaction)
    emit("committed", id=transactional_id, value=value)


def run_transactions(transactional_id):
    """Replaces the producer after any error that is not retriable, as a restarted application does."""
    numbers = itertools.count(1)
    while True:
        producer = Producer(config(transactional_id, {"transactional.id": transactional_id}))
        try:
            retry(transactional_id, producer.init_transactions)
            while True:
                transact(producer, transactional_id, next(numbers))
                time.sleep(settings["transaction_interval"])
        except (KafkaException, SystemError) as e:  # a fatal error that a callback raises becomes a SystemError
            report(transactional_id, e.__cause__ or e)
        time.sleep(settings["transaction_interval"])


def exit_after_exception(args):
    traceback.print_exception(args.exc_value)
    os._exit(1)


threading.excepthook = exit_after_exception
roles = [(produce,), (consume_in_group,), (consume, settings["transfers"]), (consume, settings["quiet"])]
roles += [(run_transactions, i) for i in settings["transactional_ids"]]
for role, *args in roles:
    threading.Thread(target=role, args=args).start()
