# Made by `make generate` from docs/tasks/rate-limit.md.
apiVersion: batch/v1
kind: Job
metadata: {name: prices}
spec:
  completions: 2
  parallelism: 2
  template:
    metadata:
      annotations:
        konductor.io/connect: prices # lets koncli in this container reach Redis
    spec:
      restartPolicy: Never
      containers:
      - name: prices
        image: ghcr.io/konductor/koncli:0.10.0
        command:
        - sh
        - -ec
        - |
          for product in tea coffee cocoa; do
            koncli exec --semaphore vendor -- date '+called at %T'
          done
