"""The steps that commit offsets and manage groups. A group has one member or none.

Both servers delete a group without members and commits, each by its own timer. So each group
commits in a topic that stays.
"""

import struct

from .sequence import to_all, to_coordinator
from .server import MARKER

LASTING_COMMIT = dict(name=MARKER, partitions=[dict(partition_index=0, committed_offset=0)])


def identity(run, group):
    """Returns the id and the generation of the group's member, a stale one, or a stranger."""
    if group not in run.members or run.one_in(5):
        return ("stranger", 1) if run.one_in(8) else ("", -1)
    joined, ahead = run.members[group], run.pick(0, 0, 0, 1)
    return (lambda server: joined[server]["member_id"],
            lambda server: joined[server]["generation_id"] + ahead)


def commit(run):
    def send(*notes):
        topics = [dict(name=topic, partitions=[
            dict(partition_index=it, committed_offset=run.pick(1 << 50, *range(20)),
                 committed_leader_epoch=run.pick(-1, 0), committed_metadata=run.pick(*notes))
            for it in indexes]) for topic, indexes in run.partitions().items()] + [LASTING_COMMIT]
        _, answer = run.both("OffsetCommit", to_coordinator(group), group_id=group, topics=topics,
                             member_id=member, generation_id_or_member_epoch=generation)
        return not answer["topics"][MARKER]["partitions"][0]["error_code"]

    group = run.name("g")
    member, generation = identity(run, group)
    # A request with two faults may get either error, so only a welcome client sends too much.
    if send(None, "", "note", "é") and run.one_in(4):
        send("x" * 4096, "x" * 4097)


def fetch_commits(run, group=None):
    topics = [dict(name=topic, partition_indexes=it) for topic, it in run.partitions().items()]
    asked = dict(group_id=group or run.name("g"), topics=run.pick(topics, None))
    version = run.version("OffsetFetch", since=0 if asked["topics"] else 2)
    run.both("OffsetFetch", to_coordinator(asked["group_id"]), version,
             **dict(groups=[asked]) if version >= 8 else asked)


def delete_commits(run):
    group = run.name("g")
    run.both("OffsetDelete", to_coordinator(group), group_id=group, topics=[
        dict(name=topic, partitions=[dict(partition_index=it) for it in indexes])
        for topic, indexes in run.partitions().items()])


def join(run, group):
    topic, route = run.topic().encode(), to_coordinator(group)
    subscription = struct.pack(f">hih{len(topic)}si", 0, 1, len(topic), topic, -1)
    fields = dict(version=run.version("JoinGroup"), group_id=group, session_timeout_ms=600_000,
                  rebalance_timeout_ms=10_000, protocol_type="consumer",
                  protocols=[dict(name="range", metadata=subscription)])
    own = dict(member_id=lambda server: run.last[server]["member_id"])
    if run.both("JoinGroup", route, **fields)[1]["error_code"] == "MEMBER_ID_REQUIRED":
        run.both("JoinGroup", route, **fields, **own)
    run.members[group] = dict(run.last)
    run.both("SyncGroup", route, group_id=group, protocol_type="consumer", protocol_name="range",
             generation_id=lambda server: run.last[server]["generation_id"], **own,
             assignments=[dict(assignment=struct.pack(">hii", 0, 0, -1), **own)])


def join_or_leave(run):
    group = run.name("g")
    if joined := run.members.pop(group, None):
        own = dict(member_id=lambda server: joined[server]["member_id"])
        run.both("LeaveGroup", to_coordinator(group), group_id=group, members=[own], **own)
        run.both("OffsetCommit", to_coordinator(group), group_id=group, topics=[LASTING_COMMIT])
    else:
        join(run, group)


def heartbeat(run):
    group = run.name("g")
    member, generation = identity(run, group)
    run.both("Heartbeat", to_coordinator(group), group_id=group, member_id=member,
             generation_id=generation)


def describe_group(run):
    group = run.name("g")
    run.both("DescribeGroups", to_coordinator(group), groups=[group])


def list_groups(run):
    run.both("ListGroups", to_all, view=run.only_own("groups"),
             states_filter=run.pick([], ["Empty"], ["stable"]))


def delete_group(run):
    group = run.name("g")
    run.both("DeleteGroups", to_coordinator(group), groups_names=[group])


STEPS = {commit: 10, fetch_commits: 10, delete_commits: 2, join_or_leave: 3, heartbeat: 1,
         describe_group: 2, list_groups: 2, delete_group: 2}
