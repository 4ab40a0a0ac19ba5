#!/usr/bin/env bash
# etcd 3.4.16 accepts a watch that starts at the revision of the last compaction. If that revision is a deletion, the
# watch leaves it out, and reports no error. A mirror that resumes there keeps the key.
# Seen: after put a, del a, put b and a compaction at the deletion, the watch shows only "PUT b 2".
set -euo pipefail
folder=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null; wait; rm -rf "$folder"' EXIT
cd "$folder"
micromamba create --quiet --yes --prefix "$folder/env" --channel conda-forge etcd=3.4.16
export PATH=$folder/env/bin:$PATH ETCDCTL_ENDPOINTS=http://127.0.0.1:11379
etcd --listen-client-urls "$ETCDCTL_ENDPOINTS" --advertise-client-urls "$ETCDCTL_ENDPOINTS" \
  --listen-peer-urls http://127.0.0.1:11380 2>etcd.log &
events() { (timeout 3 etcdctl watch --rev 3 a z || true) | xargs; }
{ etcdctl --command-timeout 30s put a 1 && etcdctl del a && etcdctl put b 2; } >/dev/null
[[ $(events) == 'DELETE a PUT b 2' ]]
etcdctl compaction --physical 3 >/dev/null
[[ $(events) == 'PUT b 2' ]]
echo 'as described'
