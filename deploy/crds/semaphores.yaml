# Made by `make generate` from the models in konductor_core/models. Do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: semaphores.konductor.io
  labels:
    app.kubernetes.io/part-of: konductor
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: konductor.io
  scope: Namespaced
  names:
    kind: Semaphore
    listKind: SemaphoreList
    plural: semaphores
    singular: semaphore
    shortNames:
    - sem
    categories:
    - konductor
  versions:
  - name: v1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Permits
      type: integer
      jsonPath: .status.permits
    - name: In-Use
      type: integer
      jsonPath: .status.inUse
    - name: Available
      type: integer
      jsonPath: .status.available
    - name: Waiting
      type: integer
      jsonPath: .status.waiting
    - name: Phase
      type: string
      jsonPath: .status.phase
    - name: Key
      type: string
      jsonPath: .status.key
      priority: 1
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
    - name: Keys
      type: string
      jsonPath: .status.keysSummary
    schema:
      openAPIV3Schema:
        type: object
        description: Limits how many permits pods hold at a time. Requests for more wait in a queue.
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
              permits:
                description: The number of permits; by default that of the slots. With 0, requests queue.
                type: integer
                format: int64
                minimum: 0
                maximum: 1000000
              ttl:
                description: How long a lease outlasts a dead program; 0 means until it is released. By default, a pod keeps
                  its leases until it has stopped.
                type: string
                pattern: ^(0|([0-9]+(\.[0-9]+)?(h|m|s|ms|us|µs|ns))+)$
                maxLength: 32
                default: 5m
              policy:
                description: Strict serves requests in order. With Backfill, smaller requests may pass a larger one that does
                  not fit.
                type: string
                enum:
                - Strict
                - Backfill
                default: Strict
              maxBypass:
                description: No request passes a waiter that is older than this, whatever its priority. The default is 1m;
                  forever is no limit.
                type: string
                pattern: ^(forever|0|([0-9]+(\.[0-9]+)?(h|m|s|ms|us|µs|ns))+)$
                maxLength: 32
                default: 1m
              window:
                description: 'Rate limit: at most `permits` grants per sliding window of this length. Nothing is renewed or
                  released, and ttl has no effect.'
                type: string
                pattern: ^(0|([0-9]+(\.[0-9]+)?(h|m|s|ms|us|µs|ns))+)$
                maxLength: 32
              maxPerNamespace:
                description: The most permits that one namespace uses. Its further requests wait, and those of others pass
                  them.
                type: integer
                format: int64
                minimum: 1
                maximum: 1000000
              slots:
                description: Names for the permits, such as databases. Each holder learns its own.
                type: array
                maxItems: 256
                x-kubernetes-list-type: set
                items: &id001
                  type: string
                  pattern: ^[^\s,]+$
                  maxLength: 128
              overrides:
                description: Other numbers of permits for single keys.
                type: array
                maxItems: 256
                x-kubernetes-list-type: map
                items:
                  type: object
                  properties:
                    key:
                      description: The exact key, without %XX escapes.
                      type: string
                      maxLength: 1024
                    permits:
                      description: The number of permits of this key.
                      type: integer
                      format: int64
                      minimum: 0
                      maximum: 1000000
                  required:
                  - key
                  - permits
                x-kubernetes-list-map-keys:
                - key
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
              maxHold:
                description: The longest time from a grant until its holder is stopped and counts as failed. The default is
                  no limit.
                type: string
                pattern: ^(0|([0-9]+(\.[0-9]+)?(h|m|s|ms|us|µs|ns))+)$
                maxLength: 32
            x-kubernetes-validations:
            - rule: '!has(self.keyTTL) || self.keyed'
              message: 'keyTTL is for keyed objects only: set keyed, or leave keyTTL out'
            - rule: has(self.permits) || has(self.slots) && size(self.slots) > 0
              message: 'spec.permits is missing: give it a whole number from 0 to 1000000, or name the permits in slots'
            - rule: '!has(self.slots) || size(self.slots) == 0 || !has(self.permits) || self.permits <= size(self.slots)'
              message: 'permits exceeds the number of slots: leave permits out, or name more slots'
            - rule: '!has(self.slots) || size(self.slots) == 0 || !has(self.window)'
              message: 'slots cannot have a window, because nothing is held in one: use two semaphores in one request'
            - rule: '!has(self.maxHold) || !has(self.window)'
              message: 'maxHold cannot have a window, because nothing is held in one: take one of them out'
            - rule: '!has(self.slots) || size(self.slots) == 0 || !self.keyed'
              message: 'slots cannot be keyed, because each key would hand out the same ones: use two semaphores in one request'
            - rule: '!has(self.overrides) || size(self.overrides) == 0 || self.keyed'
              message: 'overrides are for keyed semaphores only: set keyed, or leave overrides out'
            - rule: '!has(self.ttl) || self.ttl.matches(r''^(0|([0-9]+(\.[0-9]+)?(h|m|s|ms|us|µs|ns))+)$'')'
              message: 'ttl must be a duration like 30s, 1h30m or 500ms, in lower case and without spaces: write 24h for 1d,
                168h for 1w'
            - rule: '!has(self.ttl) || !self.ttl.matches(r''^(0|([0-9]+(\.[0-9]+)?(h|m|s|ms|us|µs|ns))+)$'') || (duration(self.ttl)
                >= duration(''0s'') && duration(self.ttl) <= duration(''87600h''))'
              message: ttl must be at most ten years (87600h)
            - rule: '!has(self.maxBypass) || self.maxBypass.matches(r''^(forever|0|([0-9]+(\.[0-9]+)?(h|m|s|ms|us|µs|ns))+)$'')'
              message: 'maxBypass must be forever or a duration like 30s, 1h30m or 500ms, in lower case and without spaces:
                write 24h for 1d, 168h for 1w'
            - rule: '!has(self.maxBypass) || !self.maxBypass.matches(r''^(forever|0|([0-9]+(\.[0-9]+)?(h|m|s|ms|us|µs|ns))+)$'')
                || (self.maxBypass == ''forever'' || duration(self.maxBypass) >= duration(''0s'') && duration(self.maxBypass)
                <= duration(''87600h''))'
              message: maxBypass must be at most ten years (87600h)
            - rule: '!has(self.window) || self.window.matches(r''^(0|([0-9]+(\.[0-9]+)?(h|m|s|ms|us|µs|ns))+)$'')'
              message: 'window must be a duration like 30s, 1h30m or 500ms, in lower case and without spaces: write 24h for
                1d, 168h for 1w'
            - rule: '!has(self.window) || !self.window.matches(r''^(0|([0-9]+(\.[0-9]+)?(h|m|s|ms|us|µs|ns))+)$'') || (duration(self.window)
                >= duration(''100ms'') && duration(self.window) <= duration(''87600h''))'
              message: window must be at least 100ms; window must be at most ten years (87600h)
            - rule: '!has(self.keyTTL) || self.keyTTL.matches(r''^(0|([0-9]+(\.[0-9]+)?(h|m|s|ms|us|µs|ns))+)$'')'
              message: 'keyTTL must be a duration like 30s, 1h30m or 500ms, in lower case and without spaces: write 24h for
                1d, 168h for 1w'
            - rule: '!has(self.keyTTL) || !self.keyTTL.matches(r''^(0|([0-9]+(\.[0-9]+)?(h|m|s|ms|us|µs|ns))+)$'') || (duration(self.keyTTL)
                >= duration(''1s'') && duration(self.keyTTL) <= duration(''87600h''))'
              message: keyTTL must be at least 1s; keyTTL must be at most ten years (87600h)
            - rule: '!has(self.maxHold) || self.maxHold.matches(r''^(0|([0-9]+(\.[0-9]+)?(h|m|s|ms|us|µs|ns))+)$'')'
              message: 'maxHold must be a duration like 30s, 1h30m or 500ms, in lower case and without spaces: write 24h for
                1d, 168h for 1w'
            - rule: '!has(self.maxHold) || !self.maxHold.matches(r''^(0|([0-9]+(\.[0-9]+)?(h|m|s|ms|us|µs|ns))+)$'') || (duration(self.maxHold)
                >= duration(''1s'') && duration(self.maxHold) <= duration(''87600h''))'
              message: maxHold must be at least 1s; maxHold must be at most ten years (87600h)
          status:
            type: object
            description: The state that the controller observed last.
            properties:
              key: &id002
                description: For a keyed object, the key that this status describes.
                type: string
              epoch: &id003
                description: The epoch of the object. A new epoch starts with nothing held and nothing arrived.
                type: string
              createdAt: &id004
                description: The time at which this epoch began.
                type: string
                format: date-time
              permits: &id005
                description: The number of permits; by default that of the slots. With 0, requests queue.
                type: integer
                format: int64
              ttl: &id006
                description: How long a lease outlasts a dead program; 0 means until it is released. By default, a pod keeps
                  its leases until it has stopped.
                type: string
              policy: &id007
                description: Strict serves requests in order. With Backfill, smaller requests may pass a larger one that does
                  not fit.
                type: string
                enum:
                - Strict
                - Backfill
              maxBypass: &id008
                description: No request passes a waiter that is older than this, whatever its priority. The default is 1m;
                  forever is no limit.
                type: string
              window: &id009
                description: 'Rate limit: at most `permits` grants per sliding window of this length. Nothing is renewed or
                  released, and ttl has no effect.'
                type: string
              maxPerNamespace: &id010
                description: The most permits that one namespace uses. Its further requests wait, and those of others pass
                  them.
                type: integer
                format: int64
              slots: &id011
                description: Names for the permits, such as databases. Each holder learns its own.
                type: array
                x-kubernetes-list-type: set
                items: *id001
              overrides: &id012
                description: Other numbers of permits for single keys.
                type: array
                x-kubernetes-list-type: map
                items:
                  type: object
                  properties:
                    key:
                      description: The exact key, without %XX escapes.
                      type: string
                      maxLength: 1024
                    permits:
                      description: The number of permits of this key.
                      type: integer
                      format: int64
                      minimum: 0
                      maximum: 1000000
                  required:
                  - key
                  - permits
                x-kubernetes-list-map-keys:
                - key
              keyed: &id013
                description: Give each key a state of its own, such as each night or each customer.
                type: boolean
              keyTTL: &id014
                description: A key is forgotten this long after its last use. Without it, the finished keys of a Once and
                  the keys of a Mutex with KeepNewest or Replace are never forgotten. For other keys, the default is 1h for
                  semaphores, locks and leases; otherwise 168h.
                type: string
              maxHold: &id015
                description: The longest time from a grant until its holder is stopped and counts as failed. The default is
                  no limit.
                type: string
              waiting: &id016
                description: The number of queued requests.
                type: integer
                format: int64
              holdersTotal: &id017
                description: The number of leases, listed or not.
                type: integer
                format: int64
              holders: &id018
                description: The holders.
                type: array
                items:
                  type: object
                  properties:
                    holder:
                      description: The name of the holder.
                      type: string
                    mode:
                      description: 'The mode of an RWMutex: read or write.'
                      type: string
                    permits:
                      description: The number of permits.
                      type: integer
                      format: int64
                    slots:
                      description: The names of its permits, if they have names.
                      type: array
                      x-kubernetes-list-type: set
                      items: *id001
                    token:
                      description: The fencing token of the grant.
                      type: integer
                      format: int64
                    since:
                      description: The start time.
                      type: string
                      format: date-time
                    expires:
                      description: The time at which it expires unless renewed; absent if it never does.
                      type: string
                      format: date-time
                    ttl:
                      description: The TTL of a renewal; 0s if it needs none.
                      type: string
                    pod:
                      description: The pod, where known.
                      type: string
                    namespace:
                      description: The namespace of the pod, if it is another.
                      type: string
                    uid:
                      description: The uid of the pod.
                      type: string
                    node:
                      description: The node of the pod.
                      type: string
                    within:
                      description: Outside pods, the holder of the enclosing koncli exec.
                      type: string
                    process:
                      description: Outside pods, the Python process that has asked.
                      type: string
                    pending:
                      description: Granted to a waiter that has not confirmed it yet.
                      type: boolean
                    client:
                      description: The ID of the client that holds the lease.
                      type: string
                    members:
                      description: The pods and clients that share the lease.
                      type: array
                      items:
                        type: object
                        properties:
                          pod:
                            description: The pod, where known.
                            type: string
                          uid:
                            description: The uid of the pod.
                            type: string
                          node:
                            description: The node of the pod.
                            type: string
                          client:
                            description: The ID of the client, unless it is the pod itself.
                            type: string
                    hold:
                      description: True if konductor.io/hold-until keeps it between pods.
                      type: boolean
                    supersededBy:
                      description: The newer holder that has asked it to stop.
                      type: string
                    dueAt:
                      description: The time at which it reaches maxHold.
                      type: string
                      format: date-time
                    overdueAt:
                      description: When it was asked to stop for maxHold.
                      type: string
                      format: date-time
                    grace:
                      description: 'Of a lease that is bound to its pod: how long it outlasts a forced deletion.'
                      type: string
                    installation:
                      description: 'Of such a lease: the ID of the pod''s cluster.'
                      type: string
              waiters: &id019
                description: The waiters.
                type: array
                items:
                  type: object
                  properties:
                    holder:
                      description: The holder that waits.
                      type: string
                    mode:
                      description: 'The mode of an RWMutex: read or write.'
                      type: string
                    permits:
                      description: The number of permits requested.
                      type: integer
                      format: int64
                    priority:
                      description: The priority; higher ones are served first.
                      type: integer
                      format: int64
                    position:
                      description: The position in the queue, from 1.
                      type: integer
                      format: int64
                    since:
                      description: The start time.
                      type: string
                      format: date-time
                    request:
                      description: The ID of the request.
                      type: string
                    pod:
                      description: The pod, where known.
                      type: string
                    namespace:
                      description: The namespace of the pod, if it is another.
                      type: string
                    within:
                      description: Outside pods, the holder of the enclosing koncli exec.
                      type: string
                    process:
                      description: Outside pods, the Python process that has asked.
                      type: string
                    followers:
                      description: The other members of the holder that wait with it.
                      type: array
                      items:
                        type: object
                        properties:
                          pod:
                            description: The pod, where known.
                            type: string
                          uid:
                            description: The uid of the pod.
                            type: string
                          node:
                            description: The node of the pod.
                            type: string
                          client:
                            description: The ID of the client, unless it is the pod itself.
                            type: string
              namespaces: &id020
                description: Use and waits by namespace, if it is shared or has maxPerNamespace.
                type: array
                items:
                  type: object
                  properties:
                    namespace:
                      description: The namespace.
                      type: string
                    inUse:
                      description: Its permits of a semaphore, or its holders of a lock.
                      type: integer
                      format: int64
                    waiting:
                      description: The number of its queued requests.
                      type: integer
                      format: int64
              holds: &id021
                description: The last 50 holds of the object and its keys, incomplete ones first.
                type: array
                items:
                  type: object
                  properties:
                    holder:
                      description: The holder, which names the Job or barrier that ends the hold.
                      type: string
                    lock:
                      description: The object with its key, such as mutex/staging.
                      type: string
                    state:
                      description: The state.
                      type: string
                      enum:
                      - waiting
                      - active
                      - finished
                      - lost
                      - superseded
                    run:
                      description: The run of its pods.
                      type: string
                    outcome:
                      description: The end of its barrier (Opened, Failed, Deleted), JobEnded, MaxHoldExceeded, or Unknown.
                      type: string
                    since:
                      description: The time of its first request.
                      type: string
                      format: date-time
                    grantedAt:
                      description: The start of its last lease.
                      type: string
                      format: date-time
                    endedAt:
                      description: When it was last active; absent while it is.
                      type: string
                      format: date-time
                    token:
                      description: The token of its last lease, or 0.
                      type: integer
                      format: int64
                    slots:
                      description: The slots of that lease.
                      type: array
                      x-kubernetes-list-type: set
                      items: *id001
                    room:
                      description: The permits that this lease has left to others.
                      type: integer
                      format: int64
                    overtakenBy:
                      description: The first holder since then that the lease would have excluded.
                      type: string
                    steps:
                      description: Its first 100 steps, in the order in which they joined.
                      type: array
                      items:
                        type: object
                        properties:
                          job:
                            description: The Job of its first attempt, if it has one.
                            type: string
                          name:
                            description: 'The name that its attempts share: of a Job, arrival or pod.'
                            type: string
                    pods:
                      description: Its pods.
                      type: array
                      items:
                        type: object
                        properties:
                          uid:
                            description: The uid of the pod.
                            type: string
                          name:
                            description: The name of the pod.
                            type: string
                          state:
                            description: joined, left, or replacing while it waits for an earlier attempt to end.
                            type: string
                          index:
                            description: Its completion index.
                            type: string
                          step:
                            description: The name of its step.
                            type: string
                    unlisted:
                      description: True if it has had pods that are not listed.
                      type: boolean
              pauses: &id022
                description: The pauses of the object and of the key, the one that ends last first.
                type: array
                items:
                  type: object
                  properties:
                    key:
                      description: The paused key; absent if the whole object is paused.
                      type: string
                    reason:
                      description: The reason that was given.
                      type: string
                    by:
                      description: The pod or user that paused it.
                      type: string
                    since:
                      description: The start time.
                      type: string
                      format: date-time
                    until:
                      description: The end time; absent if it lasts until a resume.
                      type: string
                      format: date-time
              counters: &id023
                description: Counters since the object was created or reset.
                type: object
                additionalProperties:
                  type: integer
                  format: int64
              inUse: &id024
                description: The number of permits held, or of those that started within the window.
                type: integer
                format: int64
              pausedSlots: &id025
                description: The slots that are not granted at present.
                type: array
                items:
                  type: object
                  properties:
                    key:
                      description: The paused key; absent if the whole object is paused.
                      type: string
                    reason:
                      description: The reason that was given.
                      type: string
                    by:
                      description: The pod or user that paused it.
                      type: string
                    since:
                      description: The start time.
                      type: string
                      format: date-time
                    until:
                      description: The end time; absent if it lasts until a resume.
                      type: string
                      format: date-time
                    slot:
                      description: The paused slot.
                      type: string
              phase: &id026
                type: string
                enum:
                - Ready
                - Full
                - Paused
                description: Paused in a pause or without permits, Full when all are in use, else Ready.
              available: &id027
                type: integer
                format: int64
                description: The number of free permits.
              keys:
                type: array
                description: 'Keys of a keyed object, the newest first: the busiest and those used last.'
                items:
                  type: object
                  properties:
                    key: *id002
                    epoch: *id003
                    createdAt: *id004
                    permits: *id005
                    ttl: *id006
                    policy: *id007
                    maxBypass: *id008
                    window: *id009
                    maxPerNamespace: *id010
                    slots: *id011
                    overrides: *id012
                    keyed: *id013
                    keyTTL: *id014
                    maxHold: *id015
                    waiting: *id016
                    holdersTotal: *id017
                    holders: *id018
                    waiters: *id019
                    namespaces: *id020
                    holds: *id021
                    pauses: *id022
                    counters: *id023
                    inUse: *id024
                    pausedSlots: *id025
                    phase: *id026
                    available: *id027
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
