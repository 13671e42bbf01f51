"""The actor runtime, which knows nothing about Kubernetes. docs/design/actors.md describes its design.

To understand the code, read `behavior` and `mailbox`, then `turns` (how messages are handled), `lifecycle` (when
actors start and stop), and `cell` and `instance`, which carry that out.
"""
