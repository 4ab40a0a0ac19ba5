#!/usr/bin/env bash
# etcd 3.4.16 refuses the same put for different reasons, alone and as the only step of a transaction. This happens when
# a client attaches an ended lease to a deleted key with ignore_value. A client that grants a new lease after NOT_FOUND
# gets INVALID_ARGUMENT from the transaction instead.
# Seen: alone "requested lease not found" with code 5; in a transaction "key not found" with code 3.
set -euo pipefail
folder=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null; wait; rm -rf "$folder"' EXIT
cd "$folder"
micromamba create --quiet --yes --prefix "$folder/env" --channel conda-forge etcd=3.4.16
export PATH=$folder/env/bin:$PATH ETCDCTL_ENDPOINTS=http://127.0.0.1:11379
etcd --listen-client-urls "$ETCDCTL_ENDPOINTS" --advertise-client-urls "$ETCDCTL_ENDPOINTS" \
  --listen-peer-urls http://127.0.0.1:11380 2>etcd.log &
post() { curl --silent "$ETCDCTL_ENDPOINTS/v3/$1" --data "$2"; }
etcdctl --command-timeout 30s get a
{ post lease/grant '{"ID":7,"TTL":60}' && etcdctl put --lease 7 a 1 && etcdctl lease revoke 7; } >/dev/null
put='{"key":"YQ==","lease":7,"ignore_value":true}'
[[ $(post kv/put "$put") == *'requested lease not found"'*'"code":5'* ]]
[[ $(post kv/txn "{\"success\":[{\"request_put\":$put}]}") == *'key not found"'*'"code":3'* ]]
echo 'as described'
