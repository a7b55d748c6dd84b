# Made by `make generate` from the models in konductor_core/models. Do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: barriers.konductor.io
  labels:
    app.kubernetes.io/part-of: konductor
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: konductor.io
  scope: Namespaced
  names:
    kind: Barrier
    listKind: BarrierList
    plural: barriers
    singular: barrier
    shortNames:
    - bar
    categories:
    - konductor
  versions:
  - name: v1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Arrived
      type: string
      jsonPath: .status.progress
    - name: Waiting
      type: integer
      jsonPath: .status.waiting
    - name: Phase
      type: string
      jsonPath: .status.phase
    - name: Run
      type: string
      jsonPath: .status.key
      priority: 1
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
    - name: Blocked by
      type: string
      jsonPath: .status.blockedBy
    - name: Keys
      type: string
      jsonPath: .status.keysSummary
    schema:
      openAPIV3Schema:
        type: object
        description: Opens after a number of distinct arrivals. Any number of pods can wait for it.
        required:
        - spec
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            type: object
            description: The desired state.
            properties:
              expected:
                description: The number of distinct arrivals the barrier waits for.
                type: integer
                format: int64
                minimum: 1
                maximum: 1000000
              quorum:
                description: Open early, after this many arrivals; at most expected.
                type: integer
                format: int64
                minimum: 1
                maximum: 1000000
              timeout:
                description: The barrier fails if it is not open this long after it was created or reset.
                type: string
                pattern: ^(0|([0-9]+(\.[0-9]+)?(h|m|s|ms|us|µs|ns))+)$
                maxLength: 32
              cyclic:
                description: Start the next cycle each time the barrier opens.
                type: boolean
                default: false
              keyed:
                description: Give each key a state of its own, such as each night or each customer.
                type: boolean
                default: false
              keyTTL:
                description: A key is forgotten this long after its last use. Without it, the finished keys of a Once and
                  the keys of a Mutex with KeepNewest or Replace are never forgotten. For other keys, the default is 1h for
                  semaphores, locks and leases; otherwise 168h.
                type: string
                pattern: ^(0|([0-9]+(\.[0-9]+)?(h|m|s|ms|us|µs|ns))+)$
                maxLength: 32
              onFailure:
                description: 'If failed Jobs keep it from opening: Wait for a rerun (the default), or Fail and end all waits.'
                type: string
                enum:
                - Wait
                - Fail
            required:
            - expected
            x-kubernetes-validations:
            - rule: '!has(self.keyTTL) || self.keyed'
              message: 'keyTTL is for keyed objects only: set keyed, or leave keyTTL out'
            - rule: '!has(self.quorum) || self.quorum <= self.expected'
              message: quorum must not be more than expected
            - rule: '!has(self.quorum) || !self.cyclic'
              message: 'quorum cannot be combined with cyclic: leave one of them out'
            - rule: '!has(self.timeout) || self.timeout.matches(r''^(0|([0-9]+(\.[0-9]+)?(h|m|s|ms|us|µs|ns))+)$'')'
              message: 'timeout must be a duration like 30s, 1h30m or 500ms, in lower case and without spaces: write 24h for
                1d, 168h for 1w'
            - rule: '!has(self.timeout) || !self.timeout.matches(r''^(0|([0-9]+(\.[0-9]+)?(h|m|s|ms|us|µs|ns))+)$'') || (duration(self.timeout)
                >= duration(''1ms'') && duration(self.timeout) <= duration(''87600h''))'
              message: timeout must be at least 1ms, or left out for none; timeout must be at most ten years (87600h)
            - rule: '!has(self.keyTTL) || self.keyTTL.matches(r''^(0|([0-9]+(\.[0-9]+)?(h|m|s|ms|us|µs|ns))+)$'')'
              message: 'keyTTL must be a duration like 30s, 1h30m or 500ms, in lower case and without spaces: write 24h for
                1d, 168h for 1w'
            - rule: '!has(self.keyTTL) || !self.keyTTL.matches(r''^(0|([0-9]+(\.[0-9]+)?(h|m|s|ms|us|µs|ns))+)$'') || (duration(self.keyTTL)
                >= duration(''1s'') && duration(self.keyTTL) <= duration(''87600h''))'
              message: keyTTL must be at least 1s; keyTTL must be at most ten years (87600h)
          status:
            type: object
            description: The state that the controller observed last.
            properties:
              key: &id001
                description: For a keyed object, the key that this status describes.
                type: string
              epoch: &id002
                description: The epoch of the object. A new epoch starts with nothing held and nothing arrived.
                type: string
              createdAt: &id003
                description: The time at which this epoch began.
                type: string
                format: date-time
              phase: &id004
                description: The phase of the barrier.
                type: string
                enum:
                - Waiting
                - Open
                - Failed
              arrived: &id005
                description: The number of arrivals; if cyclic, in the current cycle.
                type: integer
                format: int64
              expected: &id006
                description: The number of distinct arrivals the barrier waits for.
                type: integer
                format: int64
              quorum: &id007
                description: Open early, after this many arrivals; at most expected.
                type: integer
                format: int64
              timeout: &id008
                description: The barrier fails if it is not open this long after it was created or reset.
                type: string
              cyclic: &id009
                description: Start the next cycle each time the barrier opens.
                type: boolean
              keyed: &id010
                description: Give each key a state of its own, such as each night or each customer.
                type: boolean
              keyTTL: &id011
                description: A key is forgotten this long after its last use. Without it, the finished keys of a Once and
                  the keys of a Mutex with KeepNewest or Replace are never forgotten. For other keys, the default is 1h for
                  semaphores, locks and leases; otherwise 168h.
                type: string
              onFailure: &id012
                description: 'If failed Jobs keep it from opening: Wait for a rerun (the default), or Fail and end all waits.'
                type: string
                enum:
                - Wait
                - Fail
              waiting: &id013
                description: The number of waiters.
                type: integer
                format: int64
              cycle: &id014
                description: The current cycle.
                type: integer
                format: int64
              lastOpenedCycle: &id015
                description: The last cycle that opened.
                type: integer
                format: int64
              deadline: &id016
                description: The time at which it fails unless it is open.
                type: string
                format: date-time
              openedAt: &id017
                description: The time at which it opened.
                type: string
                format: date-time
              failedAt: &id018
                description: The time at which it failed.
                type: string
                format: date-time
              reason: &id019
                description: The reason of the failure.
                type: string
              reopenedAt: &id020
                description: The time of its last reopening.
                type: string
                format: date-time
              arrivalsTotal: &id021
                description: The number of arrivals, listed or not.
                type: integer
                format: int64
              arrivals: &id022
                description: The arrivals.
                type: array
                items:
                  type: object
                  properties:
                    id:
                      description: The arrival ID.
                      type: string
                    at:
                      description: The time of the arrival.
                      type: string
                      format: date-time
                    name:
                      description: The name of its Job, with the index, or of its pod.
                      type: string
                    attempt:
                      description: The UID of its Job, with any index, or of its pod. Absent outside pods.
                      type: string
                    pool:
                      description: The ID that the pods of its Job share, if that Job has no indexes.
                      type: string
                    work:
                      description: The ID that its Job shares with its retries, if it is listed under a UID.
                      type: string
                    podUid:
                      description: The UID of its pod, if that is a worker of a gang.
                      type: string
              repeated: &id023
                description: The Jobs and pods that have not counted, because their work had counted.
                type: array
                items:
                  type: object
                  properties:
                    id:
                      description: The arrival ID.
                      type: string
                    attempt:
                      description: The UID of its Job, with any index, or of its pod. Absent outside pods.
                      type: string
                    pool:
                      description: The ID that the pods of its Job share, if that Job has no indexes.
                      type: string
                    podUid:
                      description: The UID of its pod, if that is a worker of a gang.
                      type: string
              missing: &id024
                description: The Jobs and pods that are expected to arrive, and have not yet.
                type: array
                items:
                  type: object
                  properties:
                    id:
                      description: The arrival ID.
                      type: string
                    name:
                      description: The name of its Job, with the index, or of its pod.
                      type: string
              failures: &id025
                description: The participants that have failed, and were not started again.
                type: array
                items:
                  type: object
                  properties:
                    id:
                      description: The arrival ID.
                      type: string
                    name:
                      description: The name of its Job, with the index, or of its pod.
                      type: string
                    reason:
                      description: Why it has failed.
                      type: string
                    at:
                      description: The time at which it failed.
                      type: string
                      format: date-time
                    lost:
                      description: The arrivals missing because of it; 0 for a pod without a Job.
                      type: integer
                      format: int64
                    job:
                      description: Its Job.
                      type: string
                    pod:
                      description: The pod that shows the first failure.
                      type: string
                    container:
                      description: The container that failed.
                      type: string
                    cronJob:
                      description: The CronJob of its Job.
                      type: string
                    scheduled:
                      description: The time for which its Job was scheduled.
                      type: string
                    waitedFor:
                      description: The objects that it waited for when it failed, separated by spaces.
                      type: string
                    isSuperseded:
                      description: True if the onConflict of a mutex has ended it.
                      type: boolean
                    followsSuperseded:
                      description: True if it ended in a wait for superseded work.
                      type: boolean
                    hasTriesLeft:
                      description: True if its annotation last-try is false.
                      type: boolean
              isSuperseded: &id026
                description: True if it has failed or cannot open, only because of superseded work.
                type: boolean
              waiters: &id027
                description: The waiters.
                type: array
                items:
                  type: object
                  properties:
                    holder:
                      description: The holder that waits.
                      type: string
                    pod:
                      description: The pod of the waiter.
                      type: string
                    within:
                      description: Outside pods, the holder of the enclosing koncli exec.
                      type: string
                    process:
                      description: Outside pods, the Python process that has asked.
                      type: string
                    since:
                      description: The start time.
                      type: string
                      format: date-time
                    request:
                      description: The ID of the request.
                      type: string
              counters: &id028
                description: Counters since the object was created or reset.
                type: object
                additionalProperties:
                  type: integer
                  format: int64
              progress: &id029
                type: string
                description: Arrivals and expected arrivals, such as 3/5.
              blockedBy: &id030
                type: string
                description: The failed Job or pod without which it, or a key, cannot open.
              keys:
                type: array
                description: 'Keys of a keyed object, the newest first: the busiest and those used last.'
                items:
                  type: object
                  properties:
                    key: *id001
                    epoch: *id002
                    createdAt: *id003
                    phase: *id004
                    arrived: *id005
                    expected: *id006
                    quorum: *id007
                    timeout: *id008
                    cyclic: *id009
                    keyed: *id010
                    keyTTL: *id011
                    onFailure: *id012
                    waiting: *id013
                    cycle: *id014
                    lastOpenedCycle: *id015
                    deadline: *id016
                    openedAt: *id017
                    failedAt: *id018
                    reason: *id019
                    reopenedAt: *id020
                    arrivalsTotal: *id021
                    arrivals: *id022
                    repeated: *id023
                    missing: *id024
                    failures: *id025
                    isSuperseded: *id026
                    waiters: *id027
                    counters: *id028
                    progress: *id029
                    blockedBy: *id030
              keysTotal:
                type: integer
                format: int64
                description: The number of keys that are not forgotten yet.
              keysBusy:
                type: integer
                format: int64
                description: The number of keys that are held, waited for or paused.
              keysSummary:
                type: string
                description: 'For people: the key that the other fields show, and how many keys are busy.'
              longestTTL:
                type: string
                description: The longest TTL that a lease of any key has had.
              observedGeneration:
                type: integer
                format: int64
                description: The generation of the spec that this status is about.
              observedEvent:
                type: string
                description: The last entry of the object's history that was reported as an Event, where needed.
              conditions:
                type: array
                description: The conditions of the object, for kubectl wait --for=condition=...
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
                items:
                  type: object
                  required:
                  - type
                  - status
                  - reason
                  - lastTransitionTime
                  properties:
                    type:
                      type: string
                      description: The type of the condition.
                    status:
                      type: string
                      enum:
                      - 'True'
                      - 'False'
                      - Unknown
                      description: True if the condition holds.
                    reason:
                      type: string
                      description: The reason, in one CamelCase word.
                    message:
                      type: string
                      description: The reason, for people.
                    lastTransitionTime:
                      type: string
                      format: date-time
                      description: Its last change.
                    observedGeneration:
                      type: integer
                      format: int64
                      description: Its generation.
            default:
              conditions:
              - type: Ready
                status: Unknown
                reason: Pending
                message: The controller has not read it yet.
                lastTransitionTime: '1970-01-01T00:00:00Z'
        x-kubernetes-validations:
        - rule: (has(self.spec) && self.spec.keyed) == (has(oldSelf.spec) && oldSelf.spec.keyed)
          message: 'keyed cannot be changed: delete the object and create it again'
