"""Sends single requests to Seamlog or to Kafka. kafka-python only encodes and decodes them.

Requests and answers are dictionaries with the field names of Kafka's protocol. A request may have
fields that its version lacks. A value may be a function of the server, for what only that knows.
"""

import contextlib
import socket
import time
import uuid

from kafka.protocol import admin, consumer, metadata, producer

MESSAGES = {name: getattr(module, name)
            for module in [admin, consumer, metadata, producer] for name in module.__all__}
NAMES = {it.API_KEY: name.removesuffix("Request")
         for name, it in MESSAGES.items() if name.endswith("Request")}
TIMEOUT_MS = 60_000
TOPIC_RESOURCE = 2
# The timestamps with a special meaning.
LATEST, EARLIEST, LARGEST, EARLIEST_LOCAL, LATEST_REMOTE = -1, -2, -3, -4, -5
MARKER = "marker"


def now_ms():
    return time.time_ns() // 10**6


def soon(what, condition):
    deadline = time.monotonic() + TIMEOUT_MS / 1000
    while not (found := condition()):
        assert time.monotonic() < deadline, f"waited in vain for {what}"
        time.sleep(0.01)
    return found


class Server:
    def __init__(self, bootstrap):
        self.addresses, self.connections, self.marks = bootstrap.split(","), {}, 0
        self.topics, self.brokers, self.ids = {}, {}, {}
        self.versions = {NAMES[it["api_key"]]: range(it["min_version"], it["max_version"] + 1)
                         for it in self.ask("ApiVersions", 0)["api_keys"] if it["api_key"] in NAMES}
        soon("all brokers", lambda: self.look() or len(self.brokers) >= len(self.addresses))
        self.ask("CreateTopics", 5,
                 topics=[dict(name=MARKER, num_partitions=1, replication_factor=3)])
        soon("producer ids", lambda: not any(
            self.ask("InitProducerId", 0, it, transactional_id=None)["error_code"]
            for it in self.addresses))

    def build(self, kind, fields):
        values = {name: it(self) if callable(it) else it for name, it in fields.items()}
        for name, value in values.items():
            if value and kind.fields[name].is_struct_array():
                values[name] = [self.build(kind.fields[name].data_class, it) for it in value]
        return kind(**values)

    def send(self, api, version, address, fields):
        if address not in self.connections:
            tcp = socket.create_connection(tuple(address.split(":")), 2 * TIMEOUT_MS / 1000)
            tcp.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            with tcp:
                self.connections[address] = tcp.makefile("rwb")
        request = self.build(MESSAGES[api + "Request"], fields)
        request.with_header()
        self.connections[address].write(request.encode(version, header=True, framed=True))
        self.connections[address].flush()

    def receive(self, api, version, address):
        stream = self.connections[address]
        frame = stream.read(int.from_bytes(stream.read(4)))
        assert frame, f"{address} has closed the connection at {api}"
        return MESSAGES[api + "Response"].decode(frame, version, header=True).to_dict(json=False)

    def ask(self, api, version, address=None, **fields):
        address = address or self.addresses[0]
        self.send(api, version, address, fields)
        return self.receive(api, version, address)

    def disconnect(self):
        while self.connections:
            self.connections.popitem()[1].close()

    @contextlib.contextmanager
    def other_connections(self):
        kept, self.connections = self.connections, {}
        yield
        self.disconnect()
        self.connections = kept

    def look(self):
        answer = self.ask("Metadata", 12, topics=None)
        self.brokers = {it["node_id"]: f"{it['host']}:{it['port']}" for it in answer["brokers"]}
        self.topics = {topic["name"]: {it["partition_index"]: it for it in topic["partitions"]}
                       for topic in answer["topics"]}
        self.ids |= {it["name"]: it["topic_id"] for it in answer["topics"]}

    def topic_id(self, name):
        """Returns the last id that the topic had, or one that no topic has."""
        return self.ids.setdefault(name, uuid.uuid4())

    def leader(self, topic, index):
        known = self.topics.get(topic, {}).get(index)
        return self.brokers[known["leader_id"]] if known else self.addresses[0]

    def coordinator(self, group):
        def find():
            found = self.ask("FindCoordinator", 2, key=group)
            address = f"{found['host']}:{found['port']}"
            # Kafka names a coordinator before that has loaded its groups.
            if not found["error_code"]:
                found = self.ask("OffsetFetch", 2, address, group_id=group)
            return not found["error_code"] and address
        return soon("a coordinator", find)

    def offset(self, topic, index, timestamp):
        def find():
            asked = [dict(partition_index=index, timestamp=timestamp)]
            answer = self.ask("ListOffsets", 5, self.leader(topic, index), replica_id=-1,
                              topics=[dict(name=topic, partitions=asked)])
            return [it for it in answer["topics"][0]["partitions"] if not it["error_code"]]
        return soon("an offset", find)[0]["offset"]

    def setting(self, topic, key, address=None):
        asked = dict(resource_type=TOPIC_RESOURCE, resource_name=topic, configuration_keys=[key])
        found = self.ask("DescribeConfigs", 1, address, resources=[asked])["results"][0]["configs"]
        return found[0]["value"] if found else None

    def settle(self):
        """Waits until each broker has applied all changes so far.

        Brokers apply changes in order, so it makes later ones and waits for those. It takes two,
        because Kafka shows a change before it has acted on those that came with it.
        """
        for _ in range(2):
            self.marks += 1
            key, value = "retention.ms", str(10**9 + self.marks)
            edit = dict(name=key, config_operation=0, value=value)
            self.ask("IncrementalAlterConfigs", 0, resources=[
                dict(resource_type=TOPIC_RESOURCE, resource_name=MARKER, configs=[edit])])
            for address in self.addresses:
                self.await_marker(address, key, value)
        self.look()

    def await_marker(self, address, key, value):
        soon("a change to spread", lambda: self.setting(MARKER, key, address) == value)
