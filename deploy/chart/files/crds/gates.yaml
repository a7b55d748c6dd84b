# Made by `make generate` from the models in konductor_core/models. Do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: gates.konductor.io
  labels:
    app.kubernetes.io/part-of: konductor
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: konductor.io
  scope: Namespaced
  names:
    kind: Gate
    listKind: GateList
    plural: gates
    singular: gate
    shortNames: []
    categories:
    - konductor
  versions:
  - name: v1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Met
      type: string
      jsonPath: .status.progress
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
    - name: Decided
      type: date
      jsonPath: .status.decidedAt
    - name: Keys
      type: string
      jsonPath: .status.keysSummary
    schema:
      openAPIV3Schema:
        type: object
        description: Opens when all of its conditions are met. Any number of pods can wait for it.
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
              conditions:
                description: The conditions. The gate opens when all are met at the same time.
                type: array
                maxItems: 64
                x-kubernetes-list-type: atomic
                items:
                  type: object
                  properties:
                    type:
                      description: The kind of the object.
                      type: string
                      enum:
                      - Job
                      - Pod
                      - Deployment
                      - StatefulSet
                      - DaemonSet
                      - Service
                      - Barrier
                      - Semaphore
                      - Lease
                      - Mutex
                      - RWMutex
                      - Once
                      - WaitGroup
                      - Gate
                    name:
                      description: The name of the object.
                      type: string
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                      maxLength: 253
                    namespace:
                      description: The namespace of the object, by default the gate's own.
                      type: string
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      maxLength: 63
                    state:
                      description: The state that it must be in; left out, Complete, Ready, Available, Open, Held, Unlocked
                        or Done.
                      type: string
                      maxLength: 1024
                    value:
                      description: 'A minimum instead of the state: completions, replicas, endpoints, arrivals or free permits.'
                      type: integer
                      format: int64
                      minimum: 1
                      maximum: 1000000
                    key:
                      description: The key of a keyed object, by default the gate's own if the object opens.
                      type: string
                      maxLength: 1024
                    apiVersion:
                      description: The API group and version of the kind.
                      type: string
                      maxLength: 1024
                    kind:
                      description: Any namespaced kind, in place of a type.
                      type: string
                      maxLength: 1024
                    condition:
                      description: With a kind, the condition that must be true, by default Ready.
                      type: string
                      maxLength: 1024
                  required:
                  - name
                  x-kubernetes-validations:
                  - rule: 'has(self.type) ? !has(self.kind) && !has(self.apiVersion) && !has(self.condition) : has(self.kind)
                      && !has(self.state)'
                    message: write a type and optionally a state, or an apiVersion, a kind and optionally a condition
                  - rule: '!has(self.type) || self.type != ''Job'' || !has(self.state) || self.state in [''Complete'', ''Failed'',
                      ''Running'', ''Active'']'
                    message: the state of a Job is Complete, Failed or Running
                  - rule: '!has(self.type) || self.type != ''Pod'' || !has(self.state) || self.state in [''Ready'', ''Running'',
                      ''Succeeded'', ''Failed'']'
                    message: the state of a Pod is Ready, Running, Succeeded or Failed
                  - rule: '!has(self.type) || self.type != ''Deployment'' || !has(self.state) || self.state in [''Available'']'
                    message: the state of a Deployment is Available
                  - rule: '!has(self.type) || self.type != ''StatefulSet'' || !has(self.state) || self.state in [''Ready'']'
                    message: the state of a StatefulSet is Ready
                  - rule: '!has(self.type) || self.type != ''DaemonSet'' || !has(self.state) || self.state in [''Ready'']'
                    message: the state of a DaemonSet is Ready
                  - rule: '!has(self.type) || self.type != ''Service'' || !has(self.state) || self.state in [''Ready'']'
                    message: the state of a Service is Ready
                  - rule: '!has(self.type) || self.type != ''Barrier'' || !has(self.state) || self.state in [''Open'', ''Waiting'',
                      ''Failed'', ''Closed'']'
                    message: the state of a Barrier is Open, Waiting or Failed
                  - rule: '!has(self.type) || self.type != ''Semaphore'' || !has(self.state) || self.state in [''Ready'',
                      ''Full'', ''Paused'', ''Available'']'
                    message: the state of a Semaphore is Ready, Full or Paused
                  - rule: '!has(self.type) || self.type != ''Lease'' || !has(self.state) || self.state in [''Held'', ''Available'',
                      ''Acquired'']'
                    message: the state of a Lease is Held or Available
                  - rule: '!has(self.type) || self.type != ''Mutex'' || !has(self.state) || self.state in [''Unlocked'', ''Locked'']'
                    message: the state of a Mutex is Unlocked or Locked
                  - rule: '!has(self.type) || self.type != ''RWMutex'' || !has(self.state) || self.state in [''Unlocked'',
                      ''ReadLocked'', ''WriteLocked'']'
                    message: the state of an RWMutex is Unlocked, ReadLocked or WriteLocked
                  - rule: '!has(self.type) || self.type != ''Once'' || !has(self.state) || self.state in [''Done'', ''Running'',
                      ''Pending'']'
                    message: the state of a Once is Done, Running or Pending
                  - rule: '!has(self.type) || self.type != ''WaitGroup'' || !has(self.state) || self.state in [''Done'', ''Waiting'',
                      ''Idle'', ''Zero'', ''NonZero'']'
                    message: the state of a WaitGroup is Done, Waiting or Idle
                  - rule: '!has(self.type) || self.type != ''Gate'' || !has(self.state) || self.state in [''Open'', ''Closed'',
                      ''Waiting'', ''Failed'']'
                    message: the state of a Gate is Open, Closed, Waiting or Failed
                  - rule: '!has(self.value) || !has(self.type) || self.type in [''Job'', ''Deployment'', ''StatefulSet'',
                      ''DaemonSet'', ''Service'', ''Barrier'', ''Semaphore'']'
                    message: 'a value goes with Job, Deployment, StatefulSet, DaemonSet, Service, Barrier or Semaphore: only
                      they count something'
                  - rule: '!has(self.key) || !has(self.type) || self.type in [''Barrier'', ''Semaphore'', ''Lease'', ''Mutex'',
                      ''RWMutex'', ''Once'', ''WaitGroup'', ''Gate'']'
                    message: 'a key goes with Konductor''s own kinds: only they have keys'
                  - rule: '!has(self.value) || !has(self.type) || self.type != ''Job'' || !has(self.state) || self.state in
                      [''Complete'']'
                    message: 'the value of a Job goes with the state Complete: it is the least of its completions'
                  - rule: '!has(self.value) || !has(self.type) || self.type != ''Deployment'' || !has(self.state) || self.state
                      in [''Available'']'
                    message: 'the value of a Deployment goes with the state Available: it is the least of its available replicas'
                  - rule: '!has(self.value) || !has(self.type) || self.type != ''StatefulSet'' || !has(self.state) || self.state
                      in [''Ready'']'
                    message: 'the value of a StatefulSet goes with the state Ready: it is the least of its ready replicas'
                  - rule: '!has(self.value) || !has(self.type) || self.type != ''DaemonSet'' || !has(self.state) || self.state
                      in [''Ready'']'
                    message: 'the value of a DaemonSet goes with the state Ready: it is the least of its available pods'
                  - rule: '!has(self.value) || !has(self.type) || self.type != ''Service'' || !has(self.state) || self.state
                      in [''Ready'']'
                    message: 'the value of a Service goes with the state Ready: it is the least of its ready endpoints'
                  - rule: '!has(self.value) || !has(self.type) || self.type != ''Barrier'' || !has(self.state) || self.state
                      in [''Open'']'
                    message: 'the value of a Barrier goes with the state Open: it is the least of its arrivals'
                  - rule: '!has(self.value) || !has(self.type) || self.type != ''Semaphore'' || !has(self.state) || self.state
                      in [''Ready'', ''Available'']'
                    message: 'the value of a Semaphore goes with the state Ready: it is the least of its free permits'
              timeout:
                description: The gate fails if it is not open this long after it was created, reset or given other conditions.
                type: string
                pattern: ^(0|([0-9]+(\.[0-9]+)?(h|m|s|ms|us|µs|ns))+)$
                maxLength: 32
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
            x-kubernetes-validations:
            - rule: '!has(self.keyTTL) || self.keyed'
              message: 'keyTTL is for keyed objects only: set keyed, or leave keyTTL out'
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
                description: The phase of the gate.
                type: string
                enum:
                - Waiting
                - Open
                - Closed
                - Failed
              met: &id005
                description: The number of conditions met at the last evaluation.
                type: integer
                format: int64
              total: &id006
                description: The number of conditions.
                type: integer
                format: int64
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
              timeout: &id007
                description: The gate fails if it is not open this long after it was created, reset or given other conditions.
                type: string
              keyed: &id008
                description: Give each key a state of its own, such as each night or each customer.
                type: boolean
              keyTTL: &id009
                description: A key is forgotten this long after its last use. Without it, the finished keys of a Once and
                  the keys of a Mutex with KeepNewest or Replace are never forgotten. For other keys, the default is 1h for
                  semaphores, locks and leases; otherwise 168h.
                type: string
              verdict: &id010
                description: The result of the conditions, regardless of a manual override.
                type: string
                enum:
                - Waiting
                - Open
                - Failed
              override: &id011
                description: The manual override; absent if the conditions decide.
                type: string
                enum:
                - Open
                - Closed
              waiting: &id012
                description: The number of waiters.
                type: integer
                format: int64
              deadline: &id013
                description: The time at which it fails unless it is open.
                type: string
                format: date-time
              openedAt: &id014
                description: The time at which its conditions were met.
                type: string
                format: date-time
              failedAt: &id015
                description: The time at which it failed.
                type: string
                format: date-time
              revisedAt: &id016
                description: The time at which its conditions or its cluster last changed.
                type: string
                format: date-time
              isOutdated: &id017
                description: True for a key that was decided under earlier conditions, which its checks show.
                type: boolean
              reason: &id018
                description: The unmet conditions, or the reason of the failure.
                type: string
              checks: &id019
                description: The state of each condition; once there is a verdict, the state at that time.
                type: array
                items:
                  type: object
                  properties:
                    type:
                      description: The kind of the object.
                      type: string
                    name:
                      description: The name of the object.
                      type: string
                    namespace:
                      description: The namespace of the object.
                      type: string
                    state:
                      description: The required state.
                      type: string
                    value:
                      description: The required minimum.
                      type: integer
                      format: int64
                    key:
                      description: The key of a keyed object.
                      type: string
                    met:
                      description: True if the condition is met.
                      type: boolean
                    message:
                      description: The state of the object.
                      type: string
                    remedy:
                      description: What to do if the object's kind cannot be read.
                      type: string
              presentChecks: &id020
                description: The present state of each condition, if any has changed since a failure.
                type: array
                items:
                  type: object
                  properties:
                    type:
                      description: The kind of the object.
                      type: string
                    name:
                      description: The name of the object.
                      type: string
                    namespace:
                      description: The namespace of the object.
                      type: string
                    state:
                      description: The required state.
                      type: string
                    value:
                      description: The required minimum.
                      type: integer
                      format: int64
                    key:
                      description: The key of a keyed object.
                      type: string
                    met:
                      description: True if the condition is met.
                      type: boolean
                    message:
                      description: The state of the object.
                      type: string
                    remedy:
                      description: What to do if the object's kind cannot be read.
                      type: string
              isSuperseded: &id021
                description: True if it has failed or cannot open, only because of superseded work.
                type: boolean
              supersededChecks: &id022
                description: The indexes of the checks that superseded work leaves unmet, separated by spaces.
                type: string
              waiters: &id023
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
              counters: &id024
                description: Counters since the object was created or reset.
                type: object
                additionalProperties:
                  type: integer
                  format: int64
              progress: &id025
                type: string
                description: Conditions met of all conditions, such as 2/3.
              decidedAt: &id026
                type: string
                description: The time of the verdict, and of its checks.
                format: date-time
              conditionsHash: &id027
                type: string
                description: A hash of the conditions in force. No verdict is restored for others.
              installation: &id028
                type: string
                description: The ID of the cluster. No verdict is restored in another.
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
                    met: *id005
                    total: *id006
                    conditions:
                      description: The conditions. The gate opens when all are met at the same time.
                      type: array
                      x-kubernetes-list-type: atomic
                      items:
                        type: object
                        properties:
                          type:
                            description: The kind of the object.
                            type: string
                            enum:
                            - Job
                            - Pod
                            - Deployment
                            - StatefulSet
                            - DaemonSet
                            - Service
                            - Barrier
                            - Semaphore
                            - Lease
                            - Mutex
                            - RWMutex
                            - Once
                            - WaitGroup
                            - Gate
                          name:
                            description: The name of the object.
                            type: string
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                            maxLength: 253
                          namespace:
                            description: The namespace of the object, by default the gate's own.
                            type: string
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                            maxLength: 63
                          state:
                            description: The state that it must be in; left out, Complete, Ready, Available, Open, Held, Unlocked
                              or Done.
                            type: string
                            maxLength: 1024
                          value:
                            description: 'A minimum instead of the state: completions, replicas, endpoints, arrivals or free
                              permits.'
                            type: integer
                            format: int64
                            minimum: 1
                            maximum: 1000000
                          key:
                            description: The key of a keyed object, by default the gate's own if the object opens.
                            type: string
                            maxLength: 1024
                          apiVersion:
                            description: The API group and version of the kind.
                            type: string
                            maxLength: 1024
                          kind:
                            description: Any namespaced kind, in place of a type.
                            type: string
                            maxLength: 1024
                          condition:
                            description: With a kind, the condition that must be true, by default Ready.
                            type: string
                            maxLength: 1024
                        required:
                        - name
                    timeout: *id007
                    keyed: *id008
                    keyTTL: *id009
                    verdict: *id010
                    override: *id011
                    waiting: *id012
                    deadline: *id013
                    openedAt: *id014
                    failedAt: *id015
                    revisedAt: *id016
                    isOutdated: *id017
                    reason: *id018
                    checks: *id019
                    presentChecks: *id020
                    isSuperseded: *id021
                    supersededChecks: *id022
                    waiters: *id023
                    counters: *id024
                    progress: *id025
                    decidedAt: *id026
                    conditionsHash: *id027
                    installation: *id028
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
