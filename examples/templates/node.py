#!/usr/bin/env python3
"""A Maelstrom node. It reads one JSON message per line from stdin, and writes messages to stdout.

Log to stderr only: any other line on stdout breaks the protocol.
"""

import asyncio
import itertools
import json
import os
import sys
import traceback

# The name of this node, and the names of all nodes. `init` sets them.
node_id = ""
node_ids = []


async def init(request):
    global node_id, node_ids
    node_id = request["body"]["node_id"]
    node_ids = request["body"]["node_ids"]
    reply(request, {"type": "init_ok"})


async def echo(request):
    reply(request, {"type": "echo_ok", "echo": request["body"]["echo"]})


# One handler for each type of request. Add yours here.
handlers = {"init": init, "echo": echo}


def send(dest, body):
    """Sends a message, and expects no reply."""
    print(json.dumps({"src": node_id, "dest": dest, "body": body}), flush=True)


def reply(request, body):
    """Replies to a request, if it has a `msg_id`."""
    if "msg_id" in request["body"]:
        send(request["src"], {**body, "in_reply_to": request["body"]["msg_id"]})


waiting = {}
msg_ids = itertools.count(1)


async def rpc(dest, body, timeout_s=1.0):
    """Sends a request to a node or a service. Returns the body of the reply, or error 0 after the timeout."""
    msg_id = next(msg_ids)
    waiting[msg_id] = asyncio.Queue()
    send(dest, {**body, "msg_id": msg_id})
    try:
        return await asyncio.wait_for(waiting[msg_id].get(), timeout_s)
    except asyncio.TimeoutError:
        return {"type": "error", "code": 0, "text": "timeout"}
    finally:
        del waiting[msg_id]


async def handle(request):
    """Runs a handler. An exception ends the node, so that the test stops and shows it."""
    try:
        await handlers[request["body"]["type"]](request)
    except Exception:
        traceback.print_exc()
        os._exit(1)  # sys.exit would wait for the thread that reads stdin.


async def main():
    tasks = set()  # asyncio may drop a task that has no reference.
    while line := await asyncio.to_thread(sys.stdin.readline):
        message = json.loads(line)
        body = message["body"]
        if "in_reply_to" in body:
            if body["in_reply_to"] in waiting:
                waiting[body["in_reply_to"]].put_nowait(body)
        elif body["type"] in handlers:
            task = asyncio.create_task(handle(message))
            tasks.add(task)
            task.add_done_callback(tasks.discard)
        else:
            reply(message, {"type": "error", "code": 10, "text": f'this node has no handler for "{body["type"]}"'})
    await asyncio.gather(*tasks)


asyncio.run(main())
