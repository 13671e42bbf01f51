"""Flags that several commands share or that need their own parser, grouped by topic."""
