"""Caches that stay in sync with the API server: reflector, store, lister and informer, as in client-go."""
