openapi: 3.1.0
info:
  title: Konductor's local API
  version: v1
  description: |
    Konductor's objects for the containers of one pod. The pod's keeper serves them on a Unix socket and on loopback.
    The annotation `konductor.io/api: "true"` enables the API.
servers:
- url: http://localhost
  description: over the Unix socket /var/run/konductor/api.sock
- url: http://127.0.0.1:9632
  description: over loopback, unless the pod uses the host's network
paths:
  /v1/held:
    get:
      summary: List the pod's leases, lost ones included
      operationId: getHeld
      responses:
        '200':
          description: Leases acquired by annotation and through this API
          content:
            application/json:
              schema:
                type: object
                required: [held]
                additionalProperties: false
                properties:
                  held: {type: array, items: {$ref: '#/components/schemas/HeldLease'}}
        default: {$ref: '#/components/responses/error'}
  /v1/{kind}/{name}:
    parameters:
    - name: kind
      in: path
      required: true
      schema: {enum: [barriers, waitgroups, gates, semaphores, leases, mutexes, rwmutexes, onces]}
    - {$ref: '#/components/parameters/name'}
    get:
      summary: Read an object
      operationId: getObject
      responses:
        '200': {description: Its status, content: {application/json: {schema: {$ref: '#/components/schemas/Status'}}}}
        default: {$ref: '#/components/responses/error'}
  /v1/barriers/{name}/arrive:
    parameters: [{$ref: '#/components/parameters/name'}]
    post:
      summary: Arrive
      description: Repeated arrivals with the same ID count once.
      operationId: arriveAtBarrier
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                arrivalId: {type: string, minLength: 1, maxLength: 253, description: The ID of the arrival; by default that of the pod or its Job.}
                timeout: {$ref: '#/components/schemas/Wait', description: 'Longest wait for a barrier that does not exist yet; by default 60s.'}
      responses:
        '200': {description: It counts, content: {application/json: {schema: {$ref: '#/components/schemas/Arrival'}}}}
        default: {$ref: '#/components/responses/error'}
  /v1/barriers/{name}/wait:
    parameters: [{$ref: '#/components/parameters/name'}]
    post:
      summary: Wait until it is open
      description: After the timeout the reply has status 504. Repeat the request then. The wait ends if the client disconnects.
      operationId: waitForBarrier
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                timeout: {$ref: '#/components/schemas/Wait', description: Longest wait of this request; by default 30s.}
                cycle: {type: integer, minimum: 1, description: 'The cycle of a cyclic barrier.'}
      responses:
        '200': {description: It is open, content: {application/json: {schema: {$ref: '#/components/schemas/Opened'}}}}
        default: {$ref: '#/components/responses/error'}
  /v1/barriers/{name}/fail:
    parameters: [{$ref: '#/components/parameters/name'}]
    post:
      summary: End all waits with a reason
      operationId: failBarrier
      requestBody: {$ref: '#/components/requestBodies/Reason'}
      responses:
        '200': {description: It has failed, content: {application/json: {schema: {$ref: '#/components/schemas/Transition'}}}}
        default: {$ref: '#/components/responses/error'}
  /v1/barriers/{name}/reopen:
    parameters: [{$ref: '#/components/parameters/name'}]
    post:
      summary: Let it wait again after a failure, with all finished work
      operationId: reopenBarrier
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                timeout: {type: string, description: A duration from now after which it fails again; by default its own timeout.}
      responses:
        '200': {description: Its phase now, content: {application/json: {schema: {$ref: '#/components/schemas/Transition'}}}}
        default: {$ref: '#/components/responses/error'}
  /v1/waitgroups/{name}/fail:
    parameters: [{$ref: '#/components/parameters/name'}]
    post:
      summary: End all waits with a reason
      operationId: failWaitGroup
      requestBody: {$ref: '#/components/requestBodies/Reason'}
      responses:
        '200': {description: It has failed, content: {application/json: {schema: {$ref: '#/components/schemas/Transition'}}}}
        default: {$ref: '#/components/responses/error'}
  /v1/waitgroups/{name}/reopen:
    parameters: [{$ref: '#/components/parameters/name'}]
    post:
      summary: Let it wait again after a failure, with all finished work
      operationId: reopenWaitGroup
      responses:
        '200': {description: Its phase now, content: {application/json: {schema: {$ref: '#/components/schemas/Transition'}}}}
        default: {$ref: '#/components/responses/error'}
  /v1/waitgroups/{name}/add:
    parameters: [{$ref: '#/components/parameters/name'}]
    post:
      summary: Add a member, or several without names
      operationId: addToWaitGroup
      requestBody: {$ref: '#/components/requestBodies/Members'}
      responses:
        '200': {description: The members that are not done, content: {application/json: {schema: {$ref: '#/components/schemas/Counted'}}}}
        default: {$ref: '#/components/responses/error'}
  /v1/waitgroups/{name}/done:
    parameters: [{$ref: '#/components/parameters/name'}]
    post:
      summary: Mark a member as done, or several without names
      operationId: doneInWaitGroup
      requestBody: {$ref: '#/components/requestBodies/Members'}
      responses:
        '200': {description: The members that are not done, content: {application/json: {schema: {$ref: '#/components/schemas/Counted'}}}}
        default: {$ref: '#/components/responses/error'}
  /v1/waitgroups/{name}/wait:
    parameters: [{$ref: '#/components/parameters/name'}]
    post:
      summary: Wait until all members are done
      description: After the timeout the reply has status 504. Repeat the request then. The wait ends if the client disconnects.
      operationId: waitForWaitGroup
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                timeout: {$ref: '#/components/schemas/Wait', description: Longest wait of this request; by default 30s.}
                allowIdle: {type: boolean, description: Reply also if no member was ever added; by default false.}
      responses:
        '200': {description: All members are done, content: {application/json: {schema: {$ref: '#/components/schemas/Finished'}}}}
        default: {$ref: '#/components/responses/error'}
  /v1/gates/{name}/open:
    parameters: [{$ref: '#/components/parameters/name'}]
    post:
      summary: Open a gate regardless of its conditions
      operationId: openGate
      responses:
        '200': {description: The state of the gate, content: {application/json: {schema: {$ref: '#/components/schemas/Overridden'}}}}
        default: {$ref: '#/components/responses/error'}
  /v1/gates/{name}/close:
    parameters: [{$ref: '#/components/parameters/name'}]
    post:
      summary: Close a gate regardless of its conditions
      operationId: closeGate
      responses:
        '200': {description: The state of the gate, content: {application/json: {schema: {$ref: '#/components/schemas/Overridden'}}}}
        default: {$ref: '#/components/responses/error'}
  /v1/gates/{name}/auto:
    parameters: [{$ref: '#/components/parameters/name'}]
    post:
      summary: Let its conditions decide again
      operationId: leaveGateToItsConditions
      responses:
        '200': {description: The state of the gate, content: {application/json: {schema: {$ref: '#/components/schemas/Overridden'}}}}
        default: {$ref: '#/components/responses/error'}
  /v1/gates/{name}/wait:
    parameters: [{$ref: '#/components/parameters/name'}]
    post:
      summary: Wait until it is open
      description: After the timeout the reply has status 504. Repeat the request then. The wait ends if the client disconnects.
      operationId: waitForGate
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                timeout: {$ref: '#/components/schemas/Wait', description: Longest wait of this request; by default 30s.}
      responses:
        '200': {description: It is open, content: {application/json: {schema: {$ref: '#/components/schemas/Passed'}}}}
        default: {$ref: '#/components/responses/error'}
  /v1/onces/{name}/begin:
    parameters: [{$ref: '#/components/parameters/name'}]
    post:
      summary: Acquire the lease to run a once
      description: |
        The lease lasts until the run is completed or failed, or until the pod ends. Another client can run
        the once after a failure or the end of the pod. A once that is done is refused with status 409.
      operationId: beginOnce
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                ttl: {$ref: '#/components/schemas/Duration', description: 'The TTL of the lease. By default a renewed lease has none, and lasts until the pod ends.'}
                timeout: {$ref: '#/components/schemas/Wait', description: Longest wait for the present run to end; by default the request tries once.}
                holder: {type: string, minLength: 1, maxLength: 253, description: The name of the holder; by default the pod's name with a random part.}
                renew: {type: boolean, description: 'With false the lease expires after its TTL unless the client renews it.'}
      responses:
        '200': {description: The pod has the lease, content: {application/json: {schema: {$ref: '#/components/schemas/Lease'}}}}
        default: {$ref: '#/components/responses/error'}
  /v1/onces/{name}/complete:
    parameters: [{$ref: '#/components/parameters/name'}]
    post:
      summary: Mark a once as done
      description: If the reply was lost, repeat the request with the same holder.
      operationId: completeOnce
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                result: {type: string, maxLength: 1000, description: The result that the status shows.}
                holder: {type: string, description: The holder of the run; optional if the pod has one run of this object.}
                token: {type: integer, description: The fencing token of the run.}
      responses:
        '200': {description: It is done, content: {application/json: {schema: {$ref: '#/components/schemas/Completed'}}}}
        default: {$ref: '#/components/responses/error'}
  /v1/onces/{name}/fail:
    parameters: [{$ref: '#/components/parameters/name'}]
    post:
      summary: Let another client run a once
      operationId: failOnce
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                reason: {type: string, maxLength: 1000, description: 'The reason that the status shows.'}
                holder: {type: string, description: The holder of the run; optional if the pod has one run of this object.}
                token: {type: integer, description: The fencing token of the run.}
      responses:
        '200': {description: Another client can run it, content: {application/json: {schema: {$ref: '#/components/schemas/FailedRun'}}}}
        default: {$ref: '#/components/responses/error'}
  /v1/onces/{name}/wait:
    parameters: [{$ref: '#/components/parameters/name'}]
    post:
      summary: Wait until it is done, without running it
      description: After the timeout the reply has status 504. Repeat the request then. The wait ends if the client disconnects.
      operationId: waitForOnce
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                timeout: {$ref: '#/components/schemas/Wait', description: Longest wait of this request; by default 30s.}
      responses:
        '200': {description: It is done, content: {application/json: {schema: {$ref: '#/components/schemas/Done'}}}}
        default: {$ref: '#/components/responses/error'}
  /v1/{kind}/{name}/acquire:
    parameters: [{$ref: '#/components/parameters/permitKind'}, {$ref: '#/components/parameters/name'}]
    post:
      summary: Acquire permits of a semaphore, a lease, or a lock
      description: |
        The lease lasts until it is released or the pod ends. A holder that acquires again keeps its lease.
        A client that disconnects during the wait acquires nothing.
      operationId: acquire
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                permits: {type: integer, minimum: 1, maximum: 1000000, description: 'Number of permits of a semaphore; by default 1.'}
                mode: {enum: [read, write], description: 'The mode of an RWMutex; by default write.'}
                ttl: {$ref: '#/components/schemas/Duration', description: 'The TTL of the lease. By default a renewed lease has none, and lasts until the pod ends.'}
                timeout: {$ref: '#/components/schemas/Wait', description: Longest wait of this request; by default it tries once.}
                priority: {type: integer, minimum: -1000, maximum: 1000, description: Higher goes first; by default 0.}
                holder: {type: string, minLength: 1, maxLength: 253, description: The name of the holder; by default the pod's name with a random part.}
                renew: {type: boolean, description: 'With false the lease expires after its TTL unless the client renews it.'}
      responses:
        '200': {description: It is held, content: {application/json: {schema: {$ref: '#/components/schemas/Lease'}}}}
        default: {$ref: '#/components/responses/error'}
  /v1/{kind}/{name}/renew:
    parameters: [{$ref: '#/components/parameters/leasedKind'}, {$ref: '#/components/parameters/name'}]
    post:
      summary: Renew a lease of the pod
      operationId: renew
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                ttl: {$ref: '#/components/schemas/Duration', description: 'The new TTL, also for a lease that had none; by default the present one.'}
                holder: {type: string, description: The holder of the lease; optional if the pod has one lease of this object.}
                token: {type: integer, description: The fencing token of the lease.}
      responses:
        '200': {description: It is held, content: {application/json: {schema: {$ref: '#/components/schemas/Lease'}}}}
        default: {$ref: '#/components/responses/error'}
  /v1/{kind}/{name}/release:
    parameters: [{$ref: '#/components/parameters/permitKind'}, {$ref: '#/components/parameters/name'}]
    post:
      summary: Release a lease of the pod
      description: Leases that the pod acquired by annotation can be released early, too.
      operationId: release
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                holder: {type: string, description: The holder of the lease; optional if the pod has one lease of this object.}
                token: {type: integer, description: The fencing token of the lease.}
      responses:
        '200': {description: It is released, content: {application/json: {schema: {$ref: '#/components/schemas/Released'}}}}
        default: {$ref: '#/components/responses/error'}
  /v1/{kind}/{name}/pause:
    parameters: [{$ref: '#/components/parameters/permitKind'}, {$ref: '#/components/parameters/name'}]
    post:
      summary: Grant nothing for a while
      description: Holders go on, and waiters keep their order. Of two pauses, the one that ends later counts.
      operationId: pause
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                for: {$ref: '#/components/schemas/Duration', description: 'The length of the pause; without it, until a resume.'}
                reason: {type: string, maxLength: 1000, description: Shown in the status and in refusals.}
                slot: {oneOf: [{type: string}, {type: array, items: {type: string}}], description: Only these slots of a semaphore.}
      responses:
        '200': {description: It is paused, content: {application/json: {schema: {$ref: '#/components/schemas/Paused'}}}}
        default: {$ref: '#/components/responses/error'}
  /v1/{kind}/{name}/resume:
    parameters: [{$ref: '#/components/parameters/permitKind'}, {$ref: '#/components/parameters/name'}]
    post:
      summary: End a pause
      operationId: resume
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                slot: {oneOf: [{type: string}, {type: array, items: {type: string}}], description: Only these slots of a semaphore.}
      responses:
        '200': {description: It has no pause of its own, content: {application/json: {schema: {$ref: '#/components/schemas/Paused'}}}}
        default: {$ref: '#/components/responses/error'}
components:
  parameters:
    name:
      name: name
      in: path
      required: true
      description: |
        The object's name, in the pod's namespace or its acquire-namespace.
        A key of a keyed object follows after %2F: table%2Fcustomers.
        The server also takes table/customers.
      schema: {type: string, pattern: '^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*(%2F.+)?$', maxLength: 1100}
    permitKind:
      name: kind
      in: path
      required: true
      schema: {enum: [semaphores, leases, mutexes, rwmutexes]}
    leasedKind:
      name: kind
      in: path
      required: true
      schema: {enum: [semaphores, leases, mutexes, rwmutexes, onces]}
  requestBodies:
    Reason:
      required: true
      content:
        application/json:
          schema:
            type: object
            additionalProperties: false
            required: [reason]
            properties:
              reason: {type: string, minLength: 1, maxLength: 1000}
    Members:
      content:
        application/json:
          schema:
            type: object
            additionalProperties: false
            properties:
              member: {type: string, minLength: 1, maxLength: 253, description: A name, which counts once.}
              count: {type: integer, minimum: 1, description: 'Number of members without names; by default 1.'}
              timeout: {$ref: '#/components/schemas/Wait', description: 'Longest wait for a wait group that does not exist yet; by default 60s.'}
  responses:
    error:
      description: |
        400 bad input, 403 denied or not shared, 404 no such object or path, 405 wrong method, 409 would block, not held, below zero,
        done already or already waiting, 410 failed or lost, 411 body in chunks, 413 or 431 too large, 422 impossible, 429 too many leases,
        503 Redis unavailable or too many clients, 504 timed out.
      content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}
  schemas:
    Duration:
      type: string
      pattern: '^(0s?|([0-9]+(\.[0-9]+)?(h|m|s|ms|us|µs|ns))+)$'
    Wait:
      allOf: [{$ref: '#/components/schemas/Duration'}]
      description: At most five minutes.
    Error:
      type: object
      required: [code, error]
      additionalProperties: false
      properties:
        code: {type: string, description: 'The kind of error, for programs: not-found, timeout, would-block, lease-lost …'}
        retryAfter: {$ref: '#/components/schemas/Duration', description: The time until a window has room or a pause ends.}
        winner: {type: string, description: The holder that has superseded the request.}
        error: {type: string, description: The error message.}
        hint: {type: string, description: The remedy.}
    Head:
      type: object
      required: [kind, name, namespace]
      properties:
        kind: {enum: [Barrier, WaitGroup, Gate, Semaphore, Lease, Mutex, RWMutex, Once]}
        name: {type: string}
        key: {type: string, description: The key of a keyed object.}
        namespace: {type: string}
    Status:
      allOf:
      - $ref: '#/components/schemas/Head'
      - type: object
        description: The document that `koncli KIND status NAME -o json` prints.
        required: [phase, waiting]
        properties:
          phase: {type: string}
          waiting: {type: integer}
    Arrival:
      allOf:
      - $ref: '#/components/schemas/Head'
      - type: object
        required: [arrivalId, counted, phase, arrived, expected, cycle]
        properties:
          arrivalId: {type: string}
          arrivalName: {type: string, description: The name of the pod or its Job, if the ID is its own.}
          counted: {type: boolean, description: False if an earlier request had the same ID.}
          phase: {enum: [Waiting, Open]}
          arrived: {type: integer}
          expected: {type: integer}
          cycle: {type: integer}
    Opened:
      allOf:
      - $ref: '#/components/schemas/Head'
      - type: object
        required: [phase, arrived, needed, cycle]
        properties:
          phase: {const: Open}
          arrived: {type: integer}
          needed: {type: integer}
          cycle: {type: integer}
    Counted:
      allOf:
      - $ref: '#/components/schemas/Head'
      - type: object
        required: [counted, counter, phase, round]
        properties:
          counted: {type: boolean, description: False for a name that had been added, or was done, before.}
          counter: {type: integer, description: Members that are not done.}
          phase: {enum: [Idle, Waiting, Done, Failed]}
          round: {type: integer}
    Finished:
      allOf:
      - $ref: '#/components/schemas/Head'
      - type: object
        required: [phase, added, round]
        properties:
          phase: {enum: [Idle, Done]}
          added: {type: integer}
          round: {type: integer}
    Transition:
      allOf:
      - $ref: '#/components/schemas/Head'
      - type: object
        required: [phase, changed]
        properties:
          phase: {enum: [Idle, Waiting, Open, Done, Failed]}
          changed: {type: boolean}
          reason: {type: string}
    Overridden:
      allOf:
      - $ref: '#/components/schemas/Head'
      - type: object
        required: [phase, changed]
        properties:
          phase: {enum: [Waiting, Open, Closed, Failed]}
          changed: {type: boolean, description: False if the gate was in this state already.}
    Passed:
      allOf:
      - $ref: '#/components/schemas/Head'
      - type: object
        required: [phase, met, total]
        properties:
          phase: {const: Open}
          met: {type: integer, description: Number of conditions that held.}
          total: {type: integer}
    Completed:
      allOf:
      - $ref: '#/components/schemas/Head'
      - type: object
        required: [phase, executor, counted]
        properties:
          phase: {const: Done}
          executor: {type: string, description: The holder that completed it.}
          counted: {type: boolean, description: False if the same run had been completed before.}
    FailedRun:
      allOf:
      - $ref: '#/components/schemas/Head'
      - type: object
        required: [phase, failedBy]
        properties:
          phase: {const: Pending}
          failedBy: {type: string}
    Done:
      allOf:
      - $ref: '#/components/schemas/Head'
      - type: object
        required: [phase, executor]
        properties:
          phase: {const: Done}
          executor: {type: string, description: The holder that completed it.}
    Lease:
      allOf:
      - $ref: '#/components/schemas/Head'
      - type: object
        required: [holder, token, ttl]
        properties:
          holder: {type: string}
          permits: {type: integer, description: Of a semaphore.}
          mode: {enum: [read, write], description: Of an RWMutex.}
          token: {type: integer, description: The fencing token; it grows with every grant.}
          ttl: {$ref: '#/components/schemas/Duration'}
          expiresIn: {$ref: '#/components/schemas/Duration', description: Remaining time unless renewed; absent for a lease without expiry.}
          slots: {type: array, items: {type: string}, description: 'The names of its permits, if the semaphore has slots.'}
          supersededBy: {type: string, description: The newer holder that has asked for the release of a mutex.}
          overdue: {type: boolean, description: True once it has exceeded `maxHold`. Stop the work and release it.}
    HeldLease:
      allOf:
      - $ref: '#/components/schemas/Lease'
      - type: object
        required: [state]
        properties:
          state: {enum: [held, unknown, lost, released]}
    Paused:
      allOf:
      - $ref: '#/components/schemas/Head'
      - type: object
        required: [action]
        properties:
          action: {enum: [paused, resumed, unchanged]}
          pause:
            type: object
            description: The pause in force. A resumed key may still have that of its whole object.
            required: [since]
            properties:
              key: {type: string, description: The paused key; absent if the whole object is paused.}
              slot: {type: string, description: The paused slot.}
              reason: {type: string}
              by: {type: string}
              since: {type: string, format: date-time}
              until: {type: string, format: date-time, description: Absent if it lasts until a resume.}
    Released:
      allOf:
      - $ref: '#/components/schemas/Head'
      - type: object
        required: [holder, outcome]
        properties:
          holder: {type: string}
          outcome: {enum: [released, counted], description: 'With a window, nothing is held: the start stays counted.'}
