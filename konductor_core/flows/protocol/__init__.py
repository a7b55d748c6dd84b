"""What all flows are made of: steps, waits, and the operations that every kind has."""
