# Made by `make generate` from docs/tasks/limit-concurrent-jobs.md.
apiVersion: konductor.io/v1
kind: Semaphore
metadata: {name: loaders}
spec:
  permits: 2
