"""Writes the status and finalizers of an object without losing the changes of other writers."""
