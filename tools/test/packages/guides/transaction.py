"""Leaves a transaction open in the topic events, as a crashed application does. The arguments are configs of librdkafka."""
import os
import sys

from confluent_kafka import Producer

producer = Producer(dict(argument.split("=", 1) for argument in sys.argv[1:]))
producer.init_transactions(60)
producer.begin_transaction()
producer.produce("events", b"open", partition=0)
os._exit(producer.flush(60))
