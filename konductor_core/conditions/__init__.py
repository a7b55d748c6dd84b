"""Gates: their conditions evaluated from states, and dependency cycles. Pure."""
