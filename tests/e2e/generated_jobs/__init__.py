"""Generated Jobs, run by Kubernetes' own Job controller on a node whose kubelet is the test.

scenarios   generates a Job, its barrier or wait group, and a script of events from a seed
core        picks the dozen scenarios that CI runs
jobs        reads Jobs and pods as Kubernetes documents them
oracle      says what Konductor may and must show, from the manual alone
cache       has each Job's objects, which watches keep current
kubelet     writes the pods' statuses and makes their koncli calls
runner      plays the scripts, and asks the oracle after every step
"""
