"""Drives a Connect worker, and reads the results of the Streams application Count.java."""

import http.client
import json
from pathlib import Path

from ..support.kafka.clients import java, kcat_read
from ..support.processes import free_port


def totals(bootstrap, topic):
    """Returns the last count of each word."""
    lines = kcat_read(bootstrap, topic, "-K", " ").splitlines()
    return [int(it) for it in dict(line.split() for line in lines).values()]


def put_connector(port, name, settings):
    """Tells whether the worker has taken the connector. It takes none while it starts."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=30)
    try:
        connection.request("PUT", f"/connectors/{name}/config", json.dumps(settings),
                           {"Content-Type": "application/json"})
        return connection.getresponse().status in (200, 201)
    except OSError:
        return False


def connect_worker(bootstrap, name, converter, more=None):
    """Writes the settings of a worker, and returns its port and its command."""
    port = free_port()
    settings = {"bootstrap.servers": bootstrap, "group.id": name, "offset.flush.interval.ms": 500,
                "listeners": f"http://127.0.0.1:{port}", "plugin.discovery": "service_load",
                **(more or {})}
    for part in ["key", "value"]:
        settings[f"{part}.converter"] = f"org.apache.kafka.connect.{converter}"
    for store in ["config", "offset", "status"]:
        settings[f"{store}.storage.topic"] = f"{name}-{store}"
        settings[f"{store}.storage.replication.factor"] = -1
    Path("worker.properties").write_text("".join(f"{k}={v}\n" for k, v in settings.items()))
    return port, java("org.apache.kafka.connect.cli.ConnectDistributed", "worker.properties",
                      jars="connect")
