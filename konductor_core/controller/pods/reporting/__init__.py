"""Reports on pods: in Events, and in *notes*, which show `koncli explain` what only the controller can see."""
