"""Go-compatible JSON decoding, for request bodies that msgspec would reject or interpret differently."""
