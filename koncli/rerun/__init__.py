"""`koncli rerun`, which starts the failed Jobs of a pipeline again, and reopens the barriers that they have failed.

1. `state` reads the Jobs of the cluster, and the objects in Redis. `graph` says which wait for which.
2. `plan` decides what to start and reopen, with the help of `victims`, `arrivals` and `wait_for`. `from_start` widens
   the plan to complete Jobs, `backfill` to the missing Jobs that `awaited` finds in CronJobs, and `restarts` adds the
   locks of `hold-until`.
3. `preflight` tries the plan with dry runs.
4. `replace` carries it out. Meanwhile `saved` keeps the Jobs that are being replaced in files.

`ranges` repeats these steps for each run of `--run FIRST..LAST`.

`api` runs kubectl. `jobs`, `victims`, `arrivals`, `cron`, `ownership`, `holds`, `kueue`, `plan`, `restarts` and
`wait_for` do no I/O of their own.
"""
