"""Decides when a pod with `konductor.io/wait-for` may start, and remembers the Jobs that such pods wait for.

Begin with `tracker`, which connects the other modules:

- `evaluator` judges a pod, from `job_snapshots` of the Jobs in `jobs`, from the schedules in `cron_jobs`, and from
  the WaitRecords that `pod_records` finds for the pod.
- `records` reads and writes WaitRecords. `outcome_recorder` stores what Jobs did, for gated pods, for the pod
  templates that `template_watcher` finds, and for the runs of CronJobs that `cron_job_runs` finds. `record_adopter`
  and `record_collector` look after restored and needless records.
- `reports` says why pods wait.
- `started_pods` is the command `record-started`.
"""
