"""Finds what can never finish in manifests, before anything runs. Pure.

`pipeline` reads documents into workloads and objects, `steps` and `commands` what the containers of a pod do with
these, and `reach` computes how far each workload can get. `sharing`, `latches` and `locks` find causes, `check`
has the answer.
"""
