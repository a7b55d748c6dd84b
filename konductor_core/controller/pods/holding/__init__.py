"""Looks after pods that hold leases: keeps the leases alive, restores them after data loss, and notices their loss."""
