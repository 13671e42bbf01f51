"""Validation code shared by built-in kinds and custom resources: field paths, semantic equality and object metadata."""
