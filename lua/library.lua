-- The contents of the library. Each file sees the names of the files above it, in its own block and in outer ones.
-- `make generate` puts the files in place of their lines. Each operation gets a block of its own.

--@include lib/base
--@include lib/operations
--@include lib/names
--@include lib/journal
--@include lib/retries
--@include lib/keys
--@include lib/listeners
--@include lib/ownership
--@include lib/restore
--@include dirty_clean

do -- Semaphore, Lease, Mutex, RWMutex and Once grant permits
  --@include lib/permits
  --@include lib/leases
  --@include lib/requests
  --@include lib/claims
  --@include lib/turns
  --@include lib/finish
  --@include lib/permit_lifecycle
  --@include permit_release
  --@include permit_renew
  --@include permit_cancel
  --@include permit_reclaim
  --@include permit_lost
  --@include permit_read
  --@include awaited_read

  do
    --@include lib/holding
    --@include lib/enqueue
    --@include permit_acquire
    --@include permit_heartbeat
  end

  do
    --@include permit_define
    --@include permit_delete
    --@include permit_reset
    --@include permit_import
  end

  do
    --@include lib/once
    --@include once_complete
    --@include once_fail
    --@include once_wait
  end
end

do -- Barrier, WaitGroup and Gate are latches
  --@include lib/latch
  --@include lib/latch_lifecycle
  --@include lib/notes
  --@include lib/participants
  --@include lib/coming
  --@include lib/failing
  --@include lib/snapshot
  --@include latch_delete
  --@include latch_leave
  --@include latch_expect
  --@include latch_fail
  --@include latch_reopen

  do
    --@include lib/barrier
    --@include barrier_define
    --@include barrier_arrive
    --@include barrier_wait
    --@include barrier_withdraw
    --@include barrier_read
    --@include barrier_reset
    --@include barrier_import
  end

  do
    --@include lib/waitgroup
    --@include waitgroup_define
    --@include waitgroup_add
    --@include waitgroup_done
    --@include waitgroup_wait
    --@include waitgroup_read
    --@include waitgroup_reset
    --@include waitgroup_import
  end

  do
    --@include lib/gate
    --@include gate_define
    --@include gate_evaluate
    --@include gate_override
    --@include gate_wait
    --@include gate_read
    --@include gate_reset
    --@include gate_import
  end
end

--@include keys_read
