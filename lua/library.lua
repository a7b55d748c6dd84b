-- The contents of the library. `make generate` puts the files in place of their lines.
-- All files see the names of the prelude: the state of the call, and what reads and registers. Every other file has a
-- scope of its own. It declares the names that it imports from files above it, and those that it exports.

--@prelude lib/base
--@prelude lib/operations

--@include lib/names
--@include lib/journal
--@include lib/retries
--@include lib/key_lists
--@include lib/keys
--@include lib/listeners
--@include lib/ownership
--@include lib/restore
--@include dirty_clean

-- Semaphore, Lease, Mutex, RWMutex and Once grant permits.
--@include lib/guests
--@include lib/pod_notes
--@include lib/shares
--@include lib/member_lists
--@include lib/grace
--@include pulse_note
--@include lib/pauses
--@include lib/slots
--@include lib/limits
--@include lib/permits
--@include lib/leases
--@include lib/membership
--@include lib/holds
--@include lib/newest
--@include lib/requests
--@include lib/contenders
--@include lib/claims
--@include lib/places
--@include lib/turns
--@include lib/finish
--@include lib/permit_lifecycle
--@include lib/shortcuts
--@include permit_release
--@include permit_renew
--@include permit_reclaim
--@include permit_hold
--@include permit_lost
--@include permit_read
--@include awaited_read

--@include lib/holding
--@include lib/enqueue
--@include lib/conflicts
--@include permit_acquire
--@include permit_cancel
--@include permit_heartbeat

--@include permit_define
--@include permit_delete
--@include permit_reset
--@include permit_pause
--@include permit_resume
--@include permit_import

--@include lib/once
--@include once_complete
--@include once_fail
--@include once_wait

-- Barrier, WaitGroup and Gate are latches.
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
--@include latch_repeat
--@include latch_fail
--@include latch_reopen

--@include lib/barrier
--@include barrier_define
--@include barrier_arrive
--@include barrier_wait
--@include barrier_withdraw
--@include barrier_read
--@include barrier_reset
--@include barrier_import

--@include lib/waitgroup
--@include waitgroup_define
--@include waitgroup_add
--@include waitgroup_done
--@include waitgroup_wait
--@include waitgroup_read
--@include waitgroup_reset
--@include waitgroup_import

--@include lib/gate
--@include gate_define
--@include gate_evaluate
--@include gate_override
--@include gate_wait
--@include gate_read
--@include gate_reset
--@include gate_import

--@include keys_read
