#!/usr/bin/env python3
"""broadcast and g-set in lin-kv. The node knows that it serves broadcast only by the topology."""
import node

fields = {"add": "element", "read": "value"}


def add(body):
    node.update("lin-kv", "set", [], lambda old: old + [body[fields["add"]]])


node.serve(
    topology=lambda _: fields.update(add="message", read="messages"),
    broadcast=add,
    add=add,
    read=lambda _: {fields["read"]: node.get("lin-kv", "set", None)},
)
