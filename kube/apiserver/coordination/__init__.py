"""State shared by the control planes that use one store: identities, sessions, write fencing and the CA."""
