"""The ConfigMaps, Secrets and PVCs that pods refer to."""
