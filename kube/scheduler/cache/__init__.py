"""The scheduler's cache of nodes and their pods, stored in NumPy arrays with one entry per node."""
