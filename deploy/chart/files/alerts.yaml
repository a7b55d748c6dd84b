# Problems of Konductor and of what it coordinates. docs/incidents.md is the runbook for these alerts.
# A failover moves the metrics of objects to another replica, so alerts about objects leave out the replica's labels.
- alert: KonductorDown
  expr: absent(konductor_active)
  for: 5m
  labels: {severity: critical}
  annotations:
    summary: Prometheus reads no replica of the controller
    description: Running pods continue. Finished Jobs are not counted, gated pods are not scheduled, custom resources are not updated, and leases of dead pods end only at their TTL. If the replicas are ready, add the namespace of Prometheus to the chart's value networkPolicy.metricsFrom.
- alert: KonductorNoActiveReplica
  expr: sum(konductor_active) == 0
  for: 2m
  labels: {severity: critical}
  annotations:
    summary: No replica of the controller is active
    description: All replicas are on standby. Custom resources are not updated, and leases of dead pods end only at their TTL.
- alert: KonductorRedisUnavailable
  expr: max(konductor_redis_up) == 0
  for: 1m
  labels: {severity: critical}
  annotations:
    summary: The controller does not reach Redis
    description: If pods do not reach it either, everything that waits continues to wait, and leases cannot be renewed.
- alert: KonductorRedisRefusesWrites
  expr: max(konductor_redis_up) == 1 and max(konductor_redis_writable) == 0
  for: 1m
  labels: {severity: critical}
  annotations:
    summary: Redis answers and accepts no writes
    description: Nothing new can wait, acquire or arrive. Renewals and releases still work if its memory is full. The controller's log has the reason.
- alert: KonductorRedisMemory
  expr: max(konductor_redis_memory_used_ratio) > 0.8
  for: 5m
  labels: {severity: warning}
  annotations:
    summary: "Redis uses {{ $value | humanizePercentage }} of its maxmemory"
    description: When it is full, nothing new can wait, acquire or arrive.
- alert: KonductorRedisConnections
  expr: max(konductor_redis_connections_used_ratio) > 0.8
  for: 1m
  labels: {severity: warning}
  annotations:
    summary: "Redis uses {{ $value | humanizePercentage }} of its maxclients"
    description: At the limit, new pods cannot connect. Pods that are connected continue to work.
- alert: KonductorRedisEvicts
  expr: max(konductor_redis_evicts) == 1
  labels: {severity: critical}
  annotations:
    summary: Redis evicts keys when it is full
    description: It can then forget a lease, so after the first eviction no lock is granted. Set maxmemory-policy to noeviction.
- alert: KonductorNamespaceDisabled
  expr: max by (namespace) (konductor_namespace_disabled) == 1
  labels: {severity: warning}
  annotations:
    summary: "Pods of {{ $labels.namespace }} cannot use Redis"
    description: Redis is nearly full, and the namespace takes more of it than its quota. The Event OverQuota of its Secret konductor-connection has the amount and the remedy.
- alert: KonductorDataLost
  # The second part is for a controller that started with Redis: its counter has never been 0.
  expr: max(increase(konductor_data_losses_total[30m])) > 0 or max(konductor_data_losses_total > 0 unless konductor_data_losses_total offset 30m)
  labels: {severity: warning}
  annotations:
    summary: Redis had lost its data
    description: The controller has restored the objects from their statuses. Those that are incomplete have the Event Degraded, which says what is lost.
- alert: KonductorApiUnavailable
  expr: min(konductor_api_up) == 0
  for: 5m
  labels: {severity: warning}
  annotations:
    summary: The Kubernetes API does not answer a replica of the controller
    description: Running pods continue. If this is the active replica, finished Jobs are not counted, gated pods are not scheduled, and custom resources are not updated.
- alert: KonductorLag
  expr: histogram_quantile(0.9, sum by (le) (rate(konductor_lag_seconds_bucket[5m]))) > 2.5
  for: 10m
  labels: {severity: warning}
  annotations:
    summary: Custom resources are updated late
    description: "One change in ten takes at least {{ $value | humanizeDuration }} until kubectl shows it."
- alert: KonductorReconcileFailing
  expr: sum(increase(konductor_reconcile_failures_total[10m])) > 0
  for: 15m
  labels: {severity: warning}
  annotations:
    summary: Some objects cannot be reconciled
    description: "{{ $value | humanize }} reconciliations have failed in ten minutes; the controller's log names the objects."
- alert: KonductorBarrierFailed
  expr: max by (namespace, name) (konductor_barrier_failed) == 1
  labels: {severity: warning}
  annotations:
    summary: "Barrier {{ $labels.namespace }}/{{ $labels.name }} has failed"
    description: Its timeout has passed, or a Job or a user made it fail. Its waiters have failed, and later ones fail too until it is reopened.
- alert: KonductorGateFailed
  expr: max by (namespace, name) (konductor_gate_failed) == 1
  labels: {severity: warning}
  annotations:
    summary: "Gate {{ $labels.namespace }}/{{ $labels.name }} has failed"
    description: One of its conditions can no longer be met, or its timeout has passed. Its waiters have failed, and later ones fail too until it is reset or opened manually.
- alert: KonductorCannotOpen
  expr: max by (kind, namespace, name) (konductor_failed_arrivals) > 0
  for: 2m
  labels: {severity: warning}
  annotations:
    summary: "{{ $labels.kind }} {{ $labels.namespace }}/{{ $labels.name }} cannot open: a Job has failed"
    description: "Jobs that have failed for good owe it {{ $value }} of its arrivals. The Events of the object name them."
- alert: KonductorUndefined
  expr: max by (kind, namespace, name) (konductor_undefined_wait_seconds) > 300
  labels: {severity: warning}
  annotations:
    summary: "{{ $labels.kind }} {{ $labels.namespace }}/{{ $labels.name }} is waited for and does not exist"
    description: "Requests have waited for it for {{ $value | humanizeDuration }}. Its name may be misspelt, or its manifest was not applied."
- alert: KonductorWaitBlocked
  expr: max by (kind, namespace, name) (konductor_wait_for_seconds{state="failed"})
  for: 2m # a corrected Job may follow
  labels: {severity: warning}
  annotations:
    summary: "Pods in {{ $labels.namespace }} wait for {{ $labels.kind }} {{ $labels.name }}, which has failed, was deleted before a controller saw its end, cannot be read, or refuses their request"
    description: "They will not start without your help. koncli explain -n {{ $labels.namespace }} shows the cause."
- alert: KonductorWaitStalled
  expr: max by (kind, namespace, name) (konductor_wait_for_seconds{state="stalled"})
  for: 15m
  labels: {severity: warning}
  annotations:
    summary: "Pods in {{ $labels.namespace }} wait for {{ $labels.kind }} {{ $labels.name }}, whose own pods do not become ready"
    description: "They have waited for {{ $value | humanizeDuration }}. koncli explain -n {{ $labels.namespace }} shows the cause."
- alert: KonductorWaitTooLong
  expr: |
    max by (kind, namespace, name) (konductor_wait_for_seconds{state="ordinary", waiter="app"}) > 3600
      or max by (kind, namespace, name) (konductor_wait_for_seconds{state="ordinary", waiter="batch"}) > 86400
  labels: {severity: warning}
  annotations:
    summary: "Pods in {{ $labels.namespace }} have waited {{ $value | humanizeDuration }} for {{ $labels.kind }} {{ $labels.name }}"
    description: "It has not failed, but it may hang. koncli explain -n {{ $labels.namespace }} shows what it does."
- alert: KonductorNoProgress
  expr: max by (kind, namespace, name) (konductor_stalled_seconds{kind=~"Barrier|WaitGroup|Gate|Once"}) > 3600
  labels: {severity: warning}
  annotations:
    summary: "{{ $labels.kind }} {{ $labels.namespace }}/{{ $labels.name }} is waited for and makes no progress"
    description: "For {{ $value | humanizeDuration }} there was no arrival, no member done, no condition met and no run."
- alert: KonductorSemaphoreStuck
  expr: max by (namespace, name) (konductor_stalled_seconds{kind="Semaphore"}) > 1800
  labels: {severity: warning}
  annotations:
    summary: "No permit of {{ $labels.namespace }}/{{ $labels.name }} is granted"
    description: "Requests wait, and none was granted for {{ $value | humanizeDuration }}."
- alert: KonductorDeadlock
  expr: max by (kind, namespace, name) (konductor_deadlocked) == 1
  for: 5m # an autoscaler may still bring a node
  labels: {severity: warning}
  annotations:
    summary: "A hold of {{ $labels.kind }} {{ $labels.namespace }}/{{ $labels.name }} is deadlocked with a waiter"
    description: The waiter has the node or the quota that the next pod of the hold needs. The waiter's Event Deadlock has the remedy.
- alert: KonductorLockStuck
  expr: max by (kind, namespace, name) (konductor_stalled_seconds{kind=~"Mutex|RWMutex|Lease"}) > 1800
  labels: {severity: warning}
  annotations:
    summary: "{{ $labels.kind }} {{ $labels.namespace }}/{{ $labels.name }} is not granted"
    description: "Requests wait, and none was granted for {{ $value | humanizeDuration }}."
- alert: KonductorOnceFails
  expr: max by (namespace, name) (increase(konductor_once_failures_total[30m])) > 0 and max by (namespace, name) (konductor_once_done) == 0
  labels: {severity: warning}
  annotations:
    summary: "Runs of {{ $labels.namespace }}/{{ $labels.name }} fail"
    description: "It has not been done, and {{ $value | humanize }} runs have failed in half an hour. Its waiters continue to wait."
- alert: KonductorKeysNearLimit
  expr: max by (kind, namespace, name) (konductor_keys_used_ratio) > 0.8
  for: 5m
  labels: {severity: warning}
  annotations:
    summary: "{{ $labels.kind }} {{ $labels.namespace }}/{{ $labels.name }} is near its limit of keys"
    description: "It uses {{ $value | humanizePercentage }} of them. At the limit, a new run or key is refused. Set or lower its keyTTL, or delete old keys."
- alert: KonductorPodWithoutLease
  expr: max by (namespace) (konductor_pods_without_lease) > 0
  for: 1m
  labels: {severity: warning}
  annotations:
    summary: "A pod in {{ $labels.namespace }} works on without its lease"
    description: The next holder may work beside it. The Events LeaseLost of the namespace name the pods.
- alert: KonductorLeasesExpire
  expr: |
    max by (namespace, name) (increase(konductor_semaphore_expiries_total[15m])) > 0
      or max by (namespace, name) (increase(konductor_lease_expiries_total[15m])) > 0
      or max by (namespace, name) (increase(konductor_mutex_expiries_total[15m])) > 0
      or max by (namespace, name) (increase(konductor_rwmutex_expiries_total[15m])) > 0
      or max by (namespace, name) (increase(konductor_once_expiries_total[15m])) > 0
  labels: {severity: info}
  annotations:
    summary: "Leases of {{ $labels.namespace }}/{{ $labels.name }} expire instead of being released"
    description: Their holders died outside the cluster or with their node, lost Redis, or worked longer than their TTL without renewing.
- alert: KonductorObjectsWithoutMetrics
  expr: max by (kind) (konductor_objects_hidden) > 0
  for: 15m
  labels: {severity: info}
  annotations:
    summary: "{{ $value }} objects of the kind {{ $labels.kind }} have no metrics of their own"
    description: There are more than controller.metricsObjects allows, so that some alerts do not cover all of them.
