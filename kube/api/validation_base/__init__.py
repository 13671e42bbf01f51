"""Validation code shared by built-in kinds and custom resources: fields, equality and object metadata."""
