#!/usr/bin/env python3
"""A counter in seq-kv."""
import node


def add(body):
    node.update("seq-kv", "sum", 0, lambda old: old + body["delta"])


def read(_):
    # A new value moves this node to the latest state. Without it, the read may be stale.
    node.call("seq-kv", type="write", key=node.name, value=next(node.ids))
    return {"value": node.get("seq-kv", "sum", 0)}


node.serve(add=add, read=read)
