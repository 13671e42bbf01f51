"""Sharing one event loop: task ownership, timers, and limits on how long work may block the loop."""
