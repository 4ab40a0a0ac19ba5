#!/usr/bin/env python3
import node


def count_in_lww_kv():
    # This service ignores create_if_not_exists.
    if node.get("lww-kv", "next", None) is None:
        node.call("lww-kv", type="write", key="next", value=0)
    return node.update("lww-kv", "next", 0, lambda count: count + 1)


variants = {
    # These ids differ only in bits that a double does not have.
    "64-bits": lambda: 2**62 + node.call("lin-tso", type="ts")["ts"],
    # Both replicas of this service accept a cas from the same value.
    "lww-kv": count_in_lww_kv,
}
node.serve(generate=lambda _: {"id": variants[node.variant]()})
