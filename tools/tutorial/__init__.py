"""`make tutorial`: a cluster with Konductor that stays."""
