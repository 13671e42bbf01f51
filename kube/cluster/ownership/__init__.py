"""The records of which process owns each node, and the corrections to a status whose owner has ended."""
