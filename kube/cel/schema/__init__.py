"""CEL types for values that are described by an OpenAPI schema."""
