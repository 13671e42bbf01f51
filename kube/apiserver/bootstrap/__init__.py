"""The objects that the API server creates at startup and recreates if they are deleted."""
