"""Gates: their conditions evaluated from facts, and dependency cycles. Pure."""
