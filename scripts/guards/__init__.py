"""Mutation testing of guards: `make guards`."""
