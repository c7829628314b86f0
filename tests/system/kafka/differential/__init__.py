"""Sends the same random requests to Seamlog and to Apache Kafka, and compares each answer.

A seed decides a sequence of steps, which come from records.py, commits.py and admin.py. The last
is that of compaction.py. Every field of every answer must agree, except where differences.py names
the difference.
"""
