"""Cluster snapshots: their file format, restoring them into a store, and importing dumps of real clusters."""
