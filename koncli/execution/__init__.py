"""Commands that run under leases: the supervisor renews, the guardian ends the command before its leases end."""
