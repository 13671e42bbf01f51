"""Converts the dicts, strings and files that programs pass to ``Client`` into typed objects."""
