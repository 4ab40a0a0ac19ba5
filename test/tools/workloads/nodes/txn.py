#!/usr/bin/env python3
"""The whole database is one key of lin-kv. Variants: seq-kv uses that service; no-rollback aborts after its writes."""
import node


def perform(old, steps):
    state, done = dict(old), []
    for f, key, value in steps:
        if f != "r":
            state[str(key)] = value if f == "w" else state.get(str(key), []) + [value]
        done.append([f, key, state.get(str(key)) if f == "r" else value])
    return state, done


def txn(body):
    service = "seq-kv" if node.variant == "seq-kv" else "lin-kv"
    old = node.update(service, "all", {}, lambda state: perform(state, body["txn"])[0])
    if node.variant == "no-rollback" and body["msg_id"] % 3 == 0:
        return {"type": "error", "code": 30}
    return {"txn": perform(old, body["txn"])[1]}


node.serve(txn=txn)
