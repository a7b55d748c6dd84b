"""The installation that Redis belongs to: its claim by the controller, and its takeover by another cluster."""
