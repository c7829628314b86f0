"""Measures compaction: its speed, its use of disk and memory, and what other writers feel."""
