# Runs as Redis starts. A full Redis refuses new functions, and keeps those that are in its file.
. /etc/redis/settings.sh
until [ "$(cli ping 2> /dev/null)" = PONG ]; do sleep 0.2; done
sh /etc/redis/ready.sh
base64 -d /etc/redis-functions/functions.lua.gz.b64 | gzip -d | cli -x FUNCTION LOAD REPLACE || true
