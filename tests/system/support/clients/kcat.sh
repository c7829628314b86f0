# shellcheck shell=bash
# Gives kcat the verbs that verbs.py describes. kcat gives all records of a run the same headers.
set -euo pipefail
verb=$1 bootstrap=$2 topic=$3 rest=$4
as_lines='import json,sys
for line in sys.stdin:
    record = json.loads(line)
    print((record["k"] or "") + "\t" + (record["v"] or ""))'
as_records='import json,sys
for line in sys.stdin:
    read = json.loads(line)
    flat = read.get("headers") or []
    headers = [[name, value or ""] for name, value in zip(flat[::2], flat[1::2])]
    print(json.dumps({"p": read["partition"], "o": read["offset"], "k": read["key"],
                      "v": read["payload"], "h": headers}), flush=True)'
case $verb in
    write)
        python3 -c "$as_lines" | kcat -P -b "$bootstrap" -t "$topic" -z "$rest" -K '\t' -Z \
            -X enable.idempotence=true -H source=smoke -H empty=
        ;;
    read)
        kcat -C -m 60 -b "$bootstrap" -t "$topic" -o beginning -c "$rest" -q -J |
            python3 -c "$as_records"
        ;;
    seek)
        kcat -C -m 60 -b "$bootstrap" -t "$topic" -p 0 -o "${5/@/s@}" -c "$rest" -q -J |
            python3 -c "$as_records"
        ;;
    member)
        kcat -b "$bootstrap" -G "$rest" -q -u -J -X auto.offset.reset=earliest "$topic" \
            > >(python3 -c "$as_records") &
        member=$!
        cat >/dev/null
        kill -INT "$member"
        wait "$member" || true
        ;;
esac
