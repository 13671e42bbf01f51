"""Parses an expression into a syntax tree."""
