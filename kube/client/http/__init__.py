"""The HTTPS transport."""
