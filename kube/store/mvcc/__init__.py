"""The multi-version keyspace as a pure state machine: revisions, key index, history, watches and compaction.

This package is independent of Raft, asyncio tasks and lease expiry.
"""
