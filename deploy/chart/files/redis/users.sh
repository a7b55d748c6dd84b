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
