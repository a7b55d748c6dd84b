apiVersion: v2
name: konductor
description: Order Kubernetes Jobs and limit their concurrency with pod annotations
type: application
# `make generate` writes both from pyproject.toml.
version: 0.10.0
appVersion: 0.10.0
kubeVersion: ">=1.30.0-0"
keywords: [coordination, barrier, semaphore, lock, batch, redis, valkey]
# For Artifact Hub. `make generate` writes the list of kinds.
annotations:
  artifacthub.io/category: integration-delivery
  artifacthub.io/license: Apache-2.0
  artifacthub.io/operator: "true"
  artifacthub.io/crds: |
    - kind: Barrier
      version: v1
      name: barriers.konductor.io
      displayName: Barrier
      description: Opens after a number of distinct arrivals. Any number of pods can wait for it.
    - kind: Semaphore
      version: v1
      name: semaphores.konductor.io
      displayName: Semaphore
      description: Limits how many permits pods hold at a time. Requests for more wait in a queue.
    - kind: Lease
      version: v1
      name: leases.konductor.io
      displayName: Lease
      description: A role, such as leader, that one pod has at a time, for as long as it renews its lease.
    - kind: Mutex
      version: v1
      name: mutexes.konductor.io
      displayName: Mutex
      description: A lock that one pod holds at a time, granted in arrival order.
    - kind: RWMutex
      version: v1
      name: rwmutexes.konductor.io
      displayName: RWMutex
      description: A lock that many readers or one writer hold at a time, granted in arrival order.
    - kind: Once
      version: v1
      name: onces.konductor.io
      displayName: Once
      description: 'A task that is done once: one pod runs it, and all others wait until it is done.'
    - kind: WaitGroup
      version: v1
      name: waitgroups.konductor.io
      displayName: WaitGroup
      description: Counts members that are added and marked done. Any number of pods can wait until none is left.
    - kind: Gate
      version: v1
      name: gates.konductor.io
      displayName: Gate
      description: Opens when all of its conditions are met. Any number of pods can wait for it.
