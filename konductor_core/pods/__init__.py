"""Annotations of pods, read into one `ParsedAnnotations` per pod."""
