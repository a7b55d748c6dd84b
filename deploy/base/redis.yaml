# Made by `make generate` from deploy/chart. Do not edit.
apiVersion: v1
kind: ConfigMap
metadata:
  name: konductor-redis
  namespace: konductor-system
  labels:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: redis
    app.kubernetes.io/part-of: konductor
    app.kubernetes.io/version: "0.10.0"
data:
  redis.conf: |
    # The controller closes this port, unless pods still run that were started before Redis had TLS.
    port 6379
    tls-port 6380
    tls-cert-file /etc/redis-tls/tls.crt
    tls-key-file /etc/redis-tls/tls.key
    tls-ca-cert-file /etc/redis-tls/ca.crt
    tls-auth-clients no
    dir /data
    appendonly yes
    # A grant is on the volume before it is acknowledged, so the loss of the machine gives no lock a second holder.
    appendfsync always
    save ""
    # Commands in place of a snapshot, which an earlier version of the server could not read after a rollback.
    aof-use-rdb-preamble no
    # A full Redis refuses writes instead of forgetting who holds what.
    maxmemory 512mb
    maxmemory-policy noeviction
    # No client can make it hold more than a part of that for one command or for unread replies. 60,000 idle connections
    # take 110 MB.
    maxmemory-clients 50%
    proto-max-bulk-len 1mb
    client-output-buffer-limit normal 64mb 32mb 30
    # The users, one for each namespace; the controller makes and saves them.
    aclfile /data/users.acl
    tcp-keepalive 60
    # Redis raises its own limit of open files for them, as far as the container runtime allows.
    maxclients 100000
  settings.sh: |
    PORT=6380
    TLS='--tls --cacert /etc/redis-tls/ca.crt'
    MIN_REPLICAS=0
    cli() { redis-cli $TLS -p $PORT "$@"; }
  alive.sh: |
    # Fails if a restart may help. The argument `sentinel` checks Sentinel. The probe's timeout detects a silent server.
    . /etc/redis/settings.sh
    trap '' PIPE # else redis-cli dies without a message when the server closes the connection
    
    # redis-cli succeeds with any reply, also with that of a server that hangs in a script.
    reply=$("${1:-cli}" ping 2>&1)
    case "$reply" in
      *PONG | *LOADING*) ;;
      # At maxclients the server still serves its clients, and a restart would disconnect every holder.
      *'max number of clients'*) ;;
      # Over TLS, a server at maxclients cannot say so: it closes the connection before the handshake.
      *'reset by peer'* | *'Broken pipe'* | *'closed the connection'* | *'unexpected eof'*) ;;
      # Some versions of OpenSSL report that as error 0, which glibc and musl call:
      *'failed: Success'* | *'failed: No error information'*) ;;
      *)
        echo "$reply"
        exit 1
        ;;
    esac
  controller.acl: |
    resetkeys resetchannels clearselectors -@all +blpop +client|setname +cluster|slots +fcall +get +hdel +hget +hgetall +hincrby +hlen +hmget +hset +incr +persist +pexpire +pexpireat +ping +pttl +publish +role +rpush +sadd +select +set +smembers +srem +subscribe +time +type +unlink +unsubscribe +wait +xadd +xrange +xrevrange +zadd +zcard +zcount +zrange +zrangebyscore +zrank +zrem +zremrangebyrank +zscore +acl|deluser +acl|getuser +acl|list +acl|save +acl|setuser +acl|users +client|kill +client|list +eval +info +memory|usage +scan +exists +function|delete +function|list +function|load +script|flush +psubscribe +punsubscribe +scard +config|get +config|set ~konductor:* &konductor:* &konductor:{*}:nudge
  functions.sh: |
    # Runs as Redis starts. A full Redis refuses new functions, and keeps those that are in its file.
    . /etc/redis/settings.sh
    until [ "$(cli ping 2> /dev/null)" = PONG ]; do sleep 0.2; done
    sh /etc/redis/ready.sh
    base64 -d /etc/redis-functions/functions.lua.gz.b64 | gzip -d | cli -x FUNCTION LOAD REPLACE || true
  grace.lua: |
    -- Lets no lease, and no other key of Konductor, end within the next 30 s: holders can renew before a waiter gets their
    -- permits. A lease that ended before the outage has lost its hash, and stays ended. Users may write any type of key.
    local limit = string.format('%.0f', redis.call('TIME')[1] * 1000 + 30000)
    
    local function prolong(leases)
      local object = string.sub(leases, 1, -#':leases' - 1)
      local is_leader = string.find(object, ':semaphore:konductor%-controller$') -- who has stopped working by now
      if is_leader or redis.pcall('HEXISTS', object, 'window') == 1 then
        return
      end
      for _, holder in ipairs(redis.pcall('ZRANGEBYSCORE', leases, '-inf', limit)) do
        local lease = redis.pcall('HMGET', object .. ':lease:' .. holder, 'token', 'claim')
        if lease[1] and not lease[2] then
          redis.pcall('ZADD', leases, limit, holder)
          if redis.pcall('HEXISTS', object .. ':spare:' .. holder, 'ends') == 1 then
            redis.pcall('HSET', object .. ':spare:' .. holder, 'ends', limit)
          end
        end
      end
    end
    
    local cursor = '0'
    repeat
      local found = redis.call('SCAN', cursor, 'MATCH', 'konductor:*', 'COUNT', 1000)
      for _, key in ipairs(found[2]) do
        redis.call('PEXPIREAT', key, limit, 'GT')
        if string.sub(key, -#':leases') == ':leases' then
          prolong(key)
        end
      end
      cursor = found[1]
    until cursor == '0'
  ready.sh: |
    # Succeeds if this is a master that accepts writes, or a replica that is up to date. Opens the server if it is closed.
    . /etc/redis/settings.sh
    
    # No holder could renew until now. The transaction lets no other client write before the leases are prolonged.
    give_grace() {
      script=$(cli -x SCRIPT LOAD < /etc/redis/grace.lua)
      printf '%s\n' 'CLIENT IMPORT-SOURCE ON' MULTI 'CONFIG SET min-replicas-to-write 0' "EVALSHA $script 0" \
        "CONFIG SET min-replicas-to-write $MIN_REPLICAS" EXEC | cli > /dev/null
      cli CONFIG SET import-mode no > /dev/null
      cli CONFIG SET min-replicas-to-write "$MIN_REPLICAS" # a full server refuses the transaction
    }
    
    [ "$(cli ping)" = PONG ] || exit 1
    case "$(cli INFO replication)" in
      *master_link_status:up*) cli CONFIG SET replica-priority 100 min-replicas-to-write "$MIN_REPLICAS" ;;
      *role:slave*) exit 1 ;;
      *min_slaves_good_slaves:0*) give_grace && [ "$MIN_REPLICAS" = 0 ] ;;
      *) [ "$(cli CONFIG GET min-replicas-to-write | tail -n 1)" != 9 ] || give_grace ;;
    esac
  server.sh: |
    # Starts Redis closed: it refuses writes, for want of nine replicas, until ready.sh has given leases their grace period.
    # In import mode, which Valkey has since 8.1, it also keeps the keys that expired while it was down.
    set -eu
    . /etc/redis/settings.sh
    config=/etc/redis/redis.conf master=
    if [ "$MIN_REPLICAS" = 0 ]; then
      rm -f /data/redis.conf /data/sentinel.conf
    else
      . /etc/redis/role.sh
    fi
    if grep -qi '^ *rename-command  *config' /etc/redis/redis.conf; then exec redis-server "$config"; fi # nothing could open it
    if [ -z "$master" ] && redis-server --import-mode '?' 2>&1 | grep -q "must be 'yes'"; then
      set -- --import-mode yes
    fi
    exec redis-server "$config" --min-replicas-to-write 9 "$@"
  users.sh: |
    # The chart's own users get the passwords of their Secrets, at every start; the other users stay as they were saved.
    set -eu
    umask 077
    hash() { printf %s "$1" | sha256sum | cut -d ' ' -f 1; }
    {
      echo "user default on #$(hash "$REDISCLI_AUTH") ~* &* +@all"
      echo "user controller on #$(hash "$REDISCLI_AUTH") $(cat /etc/redis/controller.acl)"
      if [ -n "${REPLICATION_PASSWORD:-}" ]; then
        echo "user replication on #$(hash "$REPLICATION_PASSWORD") resetchannels &__sentinel__:hello -@all" \
          "+client +config|rewrite +exec +failover +info +multi +ping +psync +publish +replconf +replicaof +role" \
          "+script|kill +slaveof +subscribe"
      fi
      if [ -f /data/users.acl ]; then sed -E '/^user (default|controller|replication) /d' /data/users.acl; fi
    } > /data/users.acl.new
    mv /data/users.acl.new /data/users.acl
---
# Apart from the configuration: new functions do not restart Redis.
apiVersion: v1
kind: ConfigMap
metadata:
  name: konductor-functions
  namespace: konductor-system
  labels:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: redis
    app.kubernetes.io/part-of: konductor
    app.kubernetes.io/version: "0.10.0"
---
apiVersion: v1
kind: Service
metadata:
  name: konductor-redis
  namespace: konductor-system
  labels:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: redis
    app.kubernetes.io/part-of: konductor
    app.kubernetes.io/version: "0.10.0"
spec:
  selector:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: redis
  ports:
    - name: redis
      port: 6380
      targetPort: redis
    - name: redis-plain
      port: 6379
      targetPort: redis-plain
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: konductor-redis
  namespace: konductor-system
  labels:
    app.kubernetes.io/name: konductor
    app.kubernetes.io/component: redis
    app.kubernetes.io/part-of: konductor
    app.kubernetes.io/version: "0.10.0"
spec:
  replicas: 1
  serviceName: konductor-redis
  selector:
    matchLabels:
      app.kubernetes.io/name: konductor
      app.kubernetes.io/component: redis
  template:
    metadata:
      labels:
        app.kubernetes.io/name: konductor
        app.kubernetes.io/component: redis
        app.kubernetes.io/part-of: konductor
      annotations:
        checksum/config: 9694ae6e245b677d856f195517693ba696cb8d5b0a293c61258a89f06be6a90a
        cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
        karpenter.sh/do-not-disrupt: "true"
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      priorityClassName: konductor-system
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        runAsGroup: 999
        fsGroup: 999
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      initContainers:
        - name: users
          image: docker.io/valkey/valkey:9.0-alpine
          imagePullPolicy: IfNotPresent
          command: [sh, /etc/redis/users.sh]
          env:
            - name: REDISCLI_AUTH
              valueFrom:
                secretKeyRef:
                  name: konductor-redis
                  key: password
          resources:
            requests: {cpu: 10m, memory: 16Mi}
            limits: {memory: 64Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: config
              mountPath: /etc/redis
              readOnly: true
            - name: data
              mountPath: /data
      containers:
        - name: redis
          image: docker.io/valkey/valkey:9.0-alpine
          imagePullPolicy: IfNotPresent
          command: [sh, /etc/redis/server.sh]
          env:
            - name: REDISCLI_AUTH
              valueFrom:
                secretKeyRef:
                  name: konductor-redis
                  key: password
          # Pods can call the functions while no controller runs.
          lifecycle:
            postStart:
              exec:
                command: [sh, /etc/redis/functions.sh]
          ports:
            - name: redis
              containerPort: 6380
            - name: redis-plain
              containerPort: 6379
          # While it loads its file it is alive, and not ready.
          startupProbe:
            exec:
              command: [sh, /etc/redis/alive.sh]
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 60
          livenessProbe:
            exec:
              command: [sh, /etc/redis/alive.sh]
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            exec:
              command: [sh, /etc/redis/ready.sh]
            periodSeconds: 5
            timeoutSeconds: 15
          resources:
            limits:
              memory: 4Gi
            requests:
              cpu: 100m
              memory: 256Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: config
              mountPath: /etc/redis
              readOnly: true
            - name: functions
              mountPath: /etc/redis-functions
              readOnly: true
            - name: certificates
              mountPath: /etc/redis-tls
              readOnly: true
            - name: data
              mountPath: /data
      volumes:
        - name: config
          configMap:
            name: konductor-redis
        - name: functions
          configMap:
            name: konductor-functions
        - name: certificates
          secret:
            secretName: konductor-redis-tls
            defaultMode: 0440
            items:
              - {key: tls.crt, path: tls.crt}
              - {key: tls.key, path: tls.key}
              - {key: ca.crt, path: ca.crt}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 2Gi
