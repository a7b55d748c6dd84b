"""Which installation (Konductor in one cluster) a Redis belongs to, and how another cluster takes it over."""
