# Made by `make generate` from docs/tasks/cancel-outdated-deployments.md.
apiVersion: konductor.io/v1
kind: Mutex
metadata: {name: preview}
spec: {onConflict: Replace}
---
apiVersion: konductor.io/v1
kind: Barrier
metadata: {name: released}
spec: {expected: 2, keyed: true, onFailure: Fail, timeout: 4h} # two tasks in each pipeline
