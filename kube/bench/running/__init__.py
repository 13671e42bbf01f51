"""Checks and prepares a cluster, runs the steps on it, and cleans up."""
