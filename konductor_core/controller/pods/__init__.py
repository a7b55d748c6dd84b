"""What the controller does for pods, in one folder for each stage of a pod's life.

"A pod's life" in docs/architecture.md says which module handles which stage.
"""
