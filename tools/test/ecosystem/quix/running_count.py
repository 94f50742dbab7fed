"""Appends to each value the number of records so far with the same key, with Quix Streams' exactly-once guarantee.

Usage: running_count.py BOOTSTRAP INPUT OUTPUT DIR
"""

import sys

from quixstreams import Application, State


def count(value: str, state: State) -> str:
    seen = state.get("seen", 0) + 1
    state.set("seen", seen)
    return f"{value} {seen}"


bootstrap, source, sink, directory = sys.argv[1:]
app = Application(
    broker_address=bootstrap,
    consumer_group="quix",
    auto_offset_reset="earliest",
    processing_guarantee="exactly-once",
    state_dir=directory + "/state",
    # With these two settings a new process does not wait a minute for the membership and the transaction of a killed one.
    consumer_extra_config={"session.timeout.ms": 10000},
    producer_extra_config={"transactional.id": "quix"},
)
lines = app.dataframe(app.topic(source, value_deserializer="str"))
lines.apply(count, stateful=True).to_topic(app.topic(sink, value_serializer="str"))
app.run()
