"""Admission and conversion webhooks as typed functions, served in process or over TLS."""
