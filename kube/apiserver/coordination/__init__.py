"""State shared by the control planes that use one store: sessions, write fencing and the CA."""
