"""Events about pods, and the notes in Redis that `koncli explain` reads."""
