"""`koncli rwmutex`: create, rlock, lock, renew, unlock, force-release, and the verbs of all kinds."""

from koncli.verbs.kind_group import kind_group
from koncli.verbs.pauses import add_pauses
from koncli.verbs.permits import add_create, add_force_release, add_lock, add_release, add_renew
from konductor_core.values.amounts import MODE_PERMITS
from konductor_core.values.identity import Kind

rwmutex = kind_group(Kind.RWMUTEX, "RWMutexes have many readers at a time, or one writer.")

add_create(rwmutex, Kind.RWMUTEX, example="koncli rwmutex create warehouse --ttl 10m")
add_lock(
    rwmutex,
    Kind.RWMUTEX,
    "rlock",
    permits=MODE_PERMITS["read"],
    example="koncli rwmutex rlock warehouse --timeout 10m",
    text="Lock to read, together with other readers. New readers queue behind a waiting writer.\n\n"
    "A holder that has the write lock is refused (exit 4): unlock first.",
)
add_lock(
    rwmutex,
    Kind.RWMUTEX,
    "lock",
    permits=MODE_PERMITS["write"],
    example="koncli rwmutex lock warehouse --timeout 10m",
    text="Lock to write, exclusively.\n\nA holder that has a read lock is refused (exit 4): unlock first.",
)
add_renew(rwmutex, Kind.RWMUTEX, example="koncli rwmutex renew warehouse --ttl 10m")
add_release(
    rwmutex,
    Kind.RWMUTEX,
    "unlock",
    word="unlocked",
    example="koncli rwmutex unlock warehouse",
    text="Release the read or write lock: exit 4 if this holder has none, 6 if its lease had expired.",
)
add_pauses(rwmutex, Kind.RWMUTEX, "warehouse")
add_force_release(rwmutex, Kind.RWMUTEX, example="koncli rwmutex force-release warehouse report-7")
