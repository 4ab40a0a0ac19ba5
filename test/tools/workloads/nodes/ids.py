#!/usr/bin/env python3
import node

variants = {
    # These ids differ only in bits that a double does not have.
    "64-bits": lambda: 2**62 + node.call("lin-tso", type="ts")["ts"],
    # Both replicas of this service accept a cas from the same value.
    "lww-kv": lambda: node.update("lww-kv", "next", 0, lambda count: count + 1),
}
node.serve(generate=lambda _: {"id": variants[node.variant]()})
