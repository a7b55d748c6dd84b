-- Notes which installation's webhook has marked a pod. A controller ends leases only for the pods of its own cluster.
-- Keeps the string `<namespace>:pod:<uid>`, which has the installation's ID, and expires a day after it was written.

--@export note_pod

local POD_NOTE_TTL = '86400000' -- flows/maintenance/pod_notes.py has the same

-- `prefix` is the beginning of the namespace's Redis keys. A full server may refuse the note. The pod's lease then
-- still ends when its TTL runs out.
local function note_pod(prefix, uid, installation)
  if installation and uid ~= '' then
    try('SET', prefix .. 'pod:' .. uid, installation, 'PX', POD_NOTE_TTL)
  end
end
