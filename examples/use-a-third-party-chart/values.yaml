# Made by `make generate` from docs/tasks/use-a-third-party-chart.md.
image:
  tag: &version v1
migration:
  podAnnotations:
    konductor.io/run: *version
podAnnotations:
  konductor.io/run: *version
  konductor.io/wait-for: job[app.kubernetes.io/instance=forum,app.kubernetes.io/component=migrate]:1
