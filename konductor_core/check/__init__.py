"""Finds what can never finish in manifests, before anything runs. This is `koncli check`. Does no I/O.

1. `reader` turns the documents into a `pipeline`: workloads, and the Konductor objects that they use. `steps` and
   `commands` list each pod's *steps*, such as "wait for barrier/ready" or "acquire mutex/db".
2. `reach` computes how many of its steps each workload can do.
3. Modules such as `latches` and `locks` search for the causes of what cannot finish. They return `findings`, or add
   `warnings` about what can work but looks like a mistake.
4. `check` calls all searches, and gives the answer.
"""
