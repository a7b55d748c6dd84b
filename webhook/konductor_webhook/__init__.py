"""The admission webhook: injects containers into annotated pods, and validates templates and objects."""
