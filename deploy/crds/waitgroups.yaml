# Made by `make generate` from the models in konductor_core/models. Do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: waitgroups.konductor.io
  labels:
    app.kubernetes.io/part-of: konductor
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: konductor.io
  scope: Namespaced
  names:
    kind: WaitGroup
    listKind: WaitGroupList
    plural: waitgroups
    singular: waitgroup
    shortNames:
    - wg
    categories:
    - konductor
  versions:
  - name: v1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Counter
      type: integer
      jsonPath: .status.counter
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
        description: Counts members that are added and marked done. Any number of pods can wait until none is left.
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
              ttl:
                description: This has no effect. A wait group stays until it is deleted; keys end after keyTTL.
                type: string
                pattern: ^(0|([0-9]+(\.[0-9]+)?(h|m|s|ms|us|µs|ns))+)$
                maxLength: 32
            x-kubernetes-validations:
            - rule: '!has(self.keyTTL) || self.keyed'
              message: 'keyTTL is for keyed objects only: set keyed, or leave keyTTL out'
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
                description: Idle before the first member, Done when none is left, Failed until it is reopened, else Waiting.
                type: string
                enum:
                - Idle
                - Waiting
                - Done
                - Failed
              counter: &id005
                description: The number of members that are not done.
                type: integer
                format: int64
              keyed: &id006
                description: Give each key a state of its own, such as each night or each customer.
                type: boolean
              keyTTL: &id007
                description: A key is forgotten this long after its last use. Without it, the finished keys of a Once and
                  the keys of a Mutex with KeepNewest or Replace are never forgotten. For other keys, the default is 1h for
                  semaphores, locks and leases; otherwise 168h.
                type: string
              onFailure: &id008
                description: 'If failed Jobs keep it from opening: Wait for a rerun (the default), or Fail and end all waits.'
                type: string
                enum:
                - Wait
                - Fail
              waiting: &id009
                description: The number of waiters.
                type: integer
                format: int64
              added: &id010
                description: The number of members added so far.
                type: integer
                format: int64
              anonymous: &id011
                description: The number of unnamed members that are not done.
                type: integer
                format: int64
              round: &id012
                description: The current round, or the last one if it has ended.
                type: integer
                format: int64
              doneAt: &id013
                description: The time at which the last round ended.
                type: string
                format: date-time
              failedAt: &id014
                description: The time at which it failed.
                type: string
                format: date-time
              reason: &id015
                description: The reason of the failure.
                type: string
              reopenedAt: &id016
                description: The time of its last reopening.
                type: string
                format: date-time
              finished: &id017
                description: The named members that are done.
                type: array
                items:
                  type: object
                  properties:
                    id:
                      description: The ID of the member.
                      type: string
                    at:
                      description: The time at which it was added, or was done.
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
              finishedTotal: &id018
                description: The number of named members that are done.
                type: integer
                format: int64
              membersTotal: &id019
                description: The number of named members that are not done, listed or not.
                type: integer
                format: int64
              members: &id020
                description: The named members that are not done.
                type: array
                items:
                  type: object
                  properties:
                    id:
                      description: The ID of the member.
                      type: string
                    at:
                      description: The time at which it was added, or was done.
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
              repeated: &id021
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
              missing: &id022
                description: The Jobs and pods that are expected to finish, and have not yet.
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
              failures: &id023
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
              isSuperseded: &id024
                description: True if it has failed or cannot open, only because of superseded work.
                type: boolean
              waiters: &id025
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
              counters: &id026
                description: Counters since the object was created or reset.
                type: object
                additionalProperties:
                  type: integer
                  format: int64
              blockedBy: &id027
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
                    counter: *id005
                    keyed: *id006
                    keyTTL: *id007
                    onFailure: *id008
                    waiting: *id009
                    added: *id010
                    anonymous: *id011
                    round: *id012
                    doneAt: *id013
                    failedAt: *id014
                    reason: *id015
                    reopenedAt: *id016
                    finished: *id017
                    finishedTotal: *id018
                    membersTotal: *id019
                    members: *id020
                    repeated: *id021
                    missing: *id022
                    failures: *id023
                    isSuperseded: *id024
                    waiters: *id025
                    counters: *id026
                    blockedBy: *id027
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
