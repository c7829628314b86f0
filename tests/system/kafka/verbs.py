"""Drives seven Kafka clients through one interface.

A client is a program in support/clients with four verbs. A record is a line of JSON with the key
`k`, the value `v` and the headers `h`. A reader adds the partition `p` and the offset `o`.

    write BOOTSTRAP TOPIC CODEC    writes its input, and ends when all of it is acked
    read BOOTSTRAP TOPIC COUNT     prints that many records, from the start of all partitions
    seek BOOTSTRAP TOPIC COUNT AT  prints them from partition 0, from an offset or from @MS on
    member BOOTSTRAP TOPIC GROUP   prints and commits records until its input closes
"""

import json
import sys

from ..support.kafka.clients import CLIENTS, go_client
from ..support.processes import run

CODECS = ["none", "gzip", "snappy", "lz4", "zstd"]
PYTHON = [sys.executable, CLIENTS / "python_clients.py"]
COMMANDS = {
    "kcat": ["bash", CLIENTS / "kcat.sh"],
    "confluent": [*PYTHON, "confluent"],
    "aiokafka": [*PYTHON, "aiokafka"],
    "kafka-python": [*PYTHON, "kafka-python"],
    "kafkajs": ["node", CLIENTS / "kafkajs-client.js"],
}
GO_CLIENTS = ["sarama", "kafka-go"]


def program(client):
    return COMMANDS.get(client) or [go_client(client)]


def codecs(client):
    return CODECS[:3] if client == "kafkajs" else CODECS


def write(client, bootstrap, topic, codec, records):
    lines = "".join(json.dumps(record) + "\n" for record in records)
    run(*program(client), "write", bootstrap, topic, codec, stdin=lines)
