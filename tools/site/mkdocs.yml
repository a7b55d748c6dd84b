# `make docs` builds the site in build/site. hooks.py adds the pages outside docs/, so paths are from the repository's root.
site_name: Konductor
docs_dir: ../../docs
site_dir: ../../build/site
hooks: [hooks.py]
strict: true
validation: {omitted_files: warn, absolute_links: warn, unrecognized_links: warn, anchors: warn}
not_in_nav: |
  /examples/*/
theme:
  name: material
  font: false
  features: [content.code.copy, search.highlight]
plugins:
  - search: {separator: '[\s\-.,:=/()\[\]]+'}
extra_css: [tools/site/site.css]
markdown_extensions:
  - tables
  - pymdownx.highlight: {pygments_lang_class: true}
  - pymdownx.superfences
  - toc: {permalink: true, slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}}}
nav:
  - README.md
  - docs/install.md
  - docs/tutorial.md
  - Tasks:
      - docs/tasks/run-a-job-after-another.md
      - docs/tasks/wait-for-a-database.md
      - docs/tasks/use-a-third-party-chart.md
      - docs/tasks/fan-in.md
      - docs/tasks/wait-for-dynamic-tasks.md
      - docs/tasks/limit-concurrent-jobs.md
      - docs/tasks/queue-gpu-jobs.md
      - docs/tasks/migrate-once.md
      - docs/tasks/run-one-migration-at-a-time.md
      - docs/tasks/start-replicas-in-turn.md
      - docs/tasks/elect-a-leader.md
      - docs/tasks/rate-limit.md
      - docs/tasks/keep-cronjobs-apart.md
      - docs/tasks/chain-cronjobs.md
      - docs/tasks/require-approval.md
      - docs/tasks/lock-an-environment.md
      - docs/tasks/cancel-outdated-deployments.md
      - docs/tasks/hand-out-test-databases.md
      - docs/tasks/separate-readers-and-writers.md
      - docs/tasks/share-across-namespaces.md
      - docs/tasks/test-in-ci.md
      - Example files: examples/README.md
  - docs/bypass.md
  - Concepts:
      - docs/why.md
      - docs/concepts.md
      - docs/which-kind.md
      - docs/every-night.md
      - docs/expiry.md
      - docs/glossary.md
  - Integrations:
      - docs/recipes/README.md
      - docs/recipes/helm-hooks.md
      - docs/recipes/kustomize.md
      - docs/recipes/argo-cd.md
      - docs/recipes/argo-workflows.md
      - docs/recipes/airflow.md
      - docs/recipes/dagster.md
      - docs/recipes/celery.md
      - docs/recipes/kueue-jobset.md
      - docs/recipes/spark.md
      - docs/recipes/fair-shares.md
      - docs/library.md
      - docs/local-api.md
  - Troubleshooting:
      - docs/stuck.md
      - docs/started-too-early.md
      - docs/failed-runs.md
      - docs/refused-pods.md
      - docs/ui.md
  - Operate:
      - docs/production.md
      - docs/outages.md
      - docs/data-loss.md
      - docs/from-your-machine.md
      - docs/operations.md
      - docs/performance.md
      - docs/high-availability.md
      - docs/external-redis.md
      - docs/clusters.md
      - docs/security.md
      - docs/incidents.md
      - docs/backup.md
      - docs/upgrades.md
  - Kinds:
      - docs/semaphore.md
      - docs/mutex.md
      - docs/barrier.md
      - docs/waitgroup.md
      - docs/gate.md
      - docs/once.md
      - docs/rwmutex.md
      - docs/lease.md
      - docs/keys.md
      - Custom resources: docs/reference/resources.md
  - Pod reference:
      - Annotations: docs/annotations.md
      - docs/wait-for.md
      - docs/holds.md
      - docs/newest-wins.md
      - docs/without-a-sidecar.md
      - docs/arrivals.md
      - docs/how-injection-works.md
      - docs/guarantees.md
  - Tool reference:
      - koncli: docs/cli.md
      - docs/explain.md
      - docs/rerun.md
      - docs/check.md
      - docs/local-runner.md
      - Python API: docs/reference/python.md
      - docs/deployments.md
      - Chart values: docs/reference/chart-values.md
      - Variables: docs/reference/variables.md
      - Metrics: docs/reference/metrics.md
  - Contributors:
      - CONTRIBUTING.md
      - docs/architecture.md
      - docs/design.md
      - docs/redis.md
      - tests/e2e/scenarios/README.md
      - SECURITY.md
      - CHANGELOG.md
