"""Times each koncli command that depends on a size, at a usual size and at ten times that."""
