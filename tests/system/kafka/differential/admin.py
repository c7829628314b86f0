"""The steps that manage topics, settings, replicas, quotas and users. Each change is read back.

A request has at most one fault, because a server may report either of two.
"""

from .commits import fetch_commits
from .records import bounds
from .sequence import to_all
from .server import TIMEOUT_MS, TOPIC_RESOURCE, soon

SET, DELETE, APPEND, SUBTRACT = range(4)
# Some values equal a default. None lets a record expire while a sequence runs.
SETTINGS = {
    "cleanup.policy": ["delete", "compact", "compact,delete", "delete,compact"],
    "compression.type": ["producer"],
    "delete.retention.ms": ["1000", "86400000"],
    "flush.ms": ["60000"],
    "max.message.bytes": ["2000", "1048576", "1048588"],
    "message.timestamp.type": ["CreateTime", "LogAppendTime", "LogAppendTime"],
    "min.cleanable.dirty.ratio": ["0.1", "0.5"],
    "min.insync.replicas": ["1", "2"],
    "retention.bytes": ["-1", "10000000000"],
    "retention.ms": ["-1", "604800000", "9223372036854775807"],
    "segment.bytes": ["268435456", "1073741824"],
    "segment.ms": ["604800000"],
    "unclean.leader.election.enable": ["false", "true"],
}
# Each change sets this too, because no seed decides when a server would compact the topic.
LONG_LAG = dict(name="min.compaction.lag.ms", value="604800000")
WRONG_SETTINGS = [("no.such.key", "1"), ("retention.ms", "soon"), ("retention.ms", "-2"),
                  ("cleanup.policy", "never"), ("min.insync.replicas", "0"), ("flush.ms", "x"),
                  ("message.timestamp.type", "Now"), ("compression.type", "zip")]
RATES = ["producer_byte_rate", "consumer_byte_rate"]
# Kafka's numbers for SCRAM-SHA-256 and SCRAM-SHA-512, with the size of their hashes.
MECHANISMS = {1: 32, 2: 64}


def settings(run, may_be_wrong):
    keys = run.random.sample(list(SETTINGS), run.pick(0, 1, 2, 5))
    chosen = {key: run.pick(*SETTINGS[key]) for key in keys}
    chosen.update([run.pick(*WRONG_SETTINGS)] if run.one_in(8) and may_be_wrong else [])
    return [dict(name=key, value=value) for key, value in chosen.items()]


def resource(topic, **more):
    return [dict(resource_type=TOPIC_RESOURCE, resource_name=topic, **more)]


def change(run, api, topic, **fields):
    run.both(api, **fields)
    run.settle()
    describe_topic(run, topic)


def describe_topic(run, topic=None):
    topic = topic or run.topic()
    run.both("Metadata", to_all, run.version("Metadata", since=4), topics=[dict(name=topic)],
             allow_auto_topic_creation=False)
    keys = run.pick(None, None, [run.pick(*SETTINGS), "no.such.key"])
    run.both("DescribeConfigs", to_all, resources=resource(topic, configuration_keys=keys))


def list_topics(run):
    run.both("Metadata", view=run.only_own("topics"), topics=None)


def create_topics(run):
    topic = dict(name=run.name("t"), num_partitions=run.pick(1, 1, 2, 3, -1),
                 replication_factor=run.pick(1, 2, 3, 3, -1))
    by_hand = dict(assignments=[dict(partition_index=0, broker_ids=[1, 2, 3])])
    if run.one_in(5):
        topic |= run.pick(dict(num_partitions=0), dict(replication_factor=run.pick(0, 4)), by_hand,
                          by_hand | dict(num_partitions=-1, replication_factor=-1),
                          dict(name=run.pick("a b", "..", "x" * 250)))
    else:
        topic["configs"] = settings(run, topic["name"] not in run.topics()) + [LONG_LAG]
    change(run, "CreateTopics", topic["name"], topics=[topic], validate_only=run.one_in(10))


def check_limits(run):
    """Only validates a topic, because Seamlog refuses some of these."""
    topic = dict(name=run.name("large"), num_partitions=1, replication_factor=3)
    topic |= run.pick(dict(num_partitions=1024), dict(num_partitions=1025),
                      dict(name=run.pick(".a", "-a", "seam.a", "x" * 249)))
    run.both("CreateTopics", topics=[topic], validate_only=True)


def delete_topic(run):
    topic, version = run.topic(), run.version("DeleteTopics")
    by_id = dict(topic_id=lambda server: server.topic_id(topic))
    asked = by_id if version >= 6 and run.one_in(2) else dict(name=topic)
    change(run, "DeleteTopics", topic, version=version, topics=[asked], timeout_ms=TIMEOUT_MS)


def add_partitions(run):
    topic = run.topic()
    before = len(run.kafka.topics.get(topic, []))
    count = before + run.pick(-1, 0, 1, 1, 2)
    change(run, "CreatePartitions", topic, topics=[dict(name=topic, count=count)],
           timeout_ms=TIMEOUT_MS, validate_only=run.one_in(6))
    after = len(run.kafka.topics.get(topic, []))
    run.added_partitions |= {(run.kafka.topic_id(topic), it) for it in range(before, after)}
    for group in range(3):
        fetch_commits(run, f"{run.prefix}g{group}")


def replace_settings(run):
    topic = run.topic()
    chosen = settings(run, topic in run.topics()) + [LONG_LAG]
    change(run, "AlterConfigs", topic, resources=resource(topic, configs=chosen),
           validate_only=run.one_in(6))


def edit_settings(run):
    topic = run.topic()
    edits = [it | dict(config_operation=run.pick(SET, SET, DELETE))
             for it in settings(run, topic in run.topics())]
    if run.one_in(5) and topic in run.topics():
        edits = [dict(name=run.pick("cleanup.policy", "cleanup.policy", "retention.ms"),
                      config_operation=run.pick(APPEND, SUBTRACT), value="compact")]
    edits.append(LONG_LAG | dict(config_operation=SET))
    change(run, "IncrementalAlterConfigs", topic, resources=resource(topic, configs=edits),
           validate_only=run.one_in(6))


def reassign(run):
    """Gives all partitions of a topic another count of replicas, as Terraform's provider does."""
    topic, replicas = run.topic(), run.pick([1], [1, 2], [1, 2, 3], [1, 2, 3], None, [], [1, 1])
    partitions = [dict(partition_index=it, replicas=replicas)
                  for it in sorted(run.kafka.topics.get(topic, [0]))]
    if run.both("AlterPartitionReassignments", topics=[dict(name=topic, partitions=partitions)]):
        for it in run.servers:
            for address in it.addresses:
                soon("the new replicas", lambda it=it, address=address:
                     not it.ask("ListPartitionReassignments", 0, address)["topics"])
    change(run, "ListPartitionReassignments", topic)


def describe_log_dirs(run):
    # The servers free deleted records at different times.
    run.both("DescribeLogDirs", to_all, topics=[
        dict(topic=topic, partitions=[it for it in indexes if bounds(run, topic, it)[0] == 0])
        for topic, indexes in run.partitions().items()])


def alter_quota(run):
    user = run.name("u")
    edits = [dict(key=it, value=run.pick(1e6, 5e7, 5e7, 1e9, -1.0), remove=run.one_in(3))
             for it in run.pick(RATES, RATES, RATES[:1], RATES[1:], ["no_such_rate"])]
    run.both("AlterClientQuotas", validate_only=run.one_in(6),
             entries=[dict(entity=[dict(entity_type="user", entity_name=user)], ops=edits)])
    run.settle()
    exact, any_user = dict(match_type=0, match=user), dict(match_type=2, match=None)
    filters = [dict(entity_type="user", **it) for it in run.pick([exact], [any_user], [])]
    run.both("DescribeClientQuotas", view=run.only_own("entries"), components=filters,
             strict=run.one_in(2))


def alter_user(run):
    user, mechanism = run.name("u"), run.pick(*MECHANISMS)
    which = dict(name=user, mechanism=mechanism)
    secret = dict(iterations=run.pick(4096, 4096, 8192, 100), salt=run.random.randbytes(24),
                  salted_password=run.random.randbytes(MECHANISMS[mechanism]))
    run.both("AlterUserScramCredentials",
             **dict(deletions=[which]) if run.one_in(3) else dict(upsertions=[which | secret]))
    run.settle()
    run.both("DescribeUserScramCredentials", view=run.only_own("results"),
             users=run.pick(None, [dict(name=user)]))


def clean_up(run):
    """Frees the disks. A sequence that broke off may have left answers on its connections."""
    for server in run.servers:
        server.disconnect()
        server.look()
        server.ask("DeleteTopics", 5, timeout_ms=TIMEOUT_MS,
                   topic_names=[it for it in server.topics if it.startswith(run.prefix)])


STEPS = {create_topics: 4, check_limits: 1, delete_topic: 1, add_partitions: 1.5,
         describe_topic: 1, list_topics: 1, replace_settings: 2, edit_settings: 3, reassign: 1.5,
         describe_log_dirs: 1.5, alter_quota: 2, alter_user: 2}
