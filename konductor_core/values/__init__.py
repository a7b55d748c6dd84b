"""Small values that every part shares: durations, names, labels, quantities, references, and readers of API objects."""
