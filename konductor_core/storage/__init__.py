"""What Konductor has in Redis: its keys, its Redis Functions and their reply codes, and the rights of its users."""
