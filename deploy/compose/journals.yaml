# Adds to compose.yaml: each node keeps its journal in a folder below SEAMLOG_JOURNALS.
# docs/install/compose.md says how to use it.

# A folder that is missing may be on a disk that is not mounted, so the engine must not create it.
x-journal: &journal
  type: bind
  target: /data/journal
  bind: { create_host_path: false, selinux: z }

services:
  segd-1:
    command: >-
      segd --config /cluster/segd-1.toml --set data_dir=/data
      --set bucket.url=${SEAMLOG_BUCKET:-} --set journal_volume=true
    volumes:
      - <<: *journal
        source: ${SEAMLOG_JOURNALS:?name the folder of the journals in .env}/segd-1
  segd-2:
    command: >-
      segd --config /cluster/segd-2.toml --set data_dir=/data
      --set bucket.url=${SEAMLOG_BUCKET:-} --set journal_volume=true
    volumes:
      - <<: *journal
        source: ${SEAMLOG_JOURNALS:?name the folder of the journals in .env}/segd-2
  segd-3:
    command: >-
      segd --config /cluster/segd-3.toml --set data_dir=/data
      --set bucket.url=${SEAMLOG_BUCKET:-} --set journal_volume=true
    volumes:
      - <<: *journal
        source: ${SEAMLOG_JOURNALS:?name the folder of the journals in .env}/segd-3
