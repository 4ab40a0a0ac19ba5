#!/usr/bin/env python3
"""Each log is a key of lin-kv. The variant from-start ignores the offsets of a poll."""
import node


def entries(key, start):
    return list(enumerate(node.get("lin-kv", key, [])))[0 if node.variant == "from-start" else start :]


def commit(body):
    node.update("lin-kv", "committed", {}, lambda old: {**old, **body["offsets"]})


node.serve(
    send=lambda body: {"offset": len(node.update("lin-kv", body["key"], [], lambda log: log + [body["msg"]]))},
    poll=lambda body: {"msgs": {key: entries(key, start) for key, start in body["offsets"].items()}},
    commit_offsets=commit,
    list_committed_offsets=lambda _: {"offsets": node.get("lin-kv", "committed", {})},
)
