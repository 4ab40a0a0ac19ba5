"""What the Python nodes in this folder share. Each takes the name of a variant, mostly a bug, as its argument."""
import itertools
import json
import sys

variant = sys.argv[1]
name = None
backlog = []
ids = itertools.count(1)


def receive():
    return json.loads(sys.stdin.readline() or sys.exit())


def send(dest, body):
    print(json.dumps({"src": name, "dest": dest, "body": body}), flush=True)


def call(service, **body):
    send(service, {**body, "msg_id": next(ids)})
    while (message := receive())["src"] != service:
        backlog.append(message)
    return message["body"]


def get(service, key, default):
    return call(service, type="read", key=key).get("value", default)


def update(service, key, default, change):
    """Changes a value by compare-and-set, and returns the old one. The variant no-cas overwrites other changes."""
    while True:
        old = get(service, key, default)
        request = {"type": "cas", "from": old, "to": change(old), "create_if_not_exists": True}
        if variant == "no-cas":
            request = {"type": "write", "value": request["to"]}
        if call(service, key=key, **request)["type"] != "error":
            return old


def serve(**handlers):
    """A handler takes the body of a request, and returns the fields of the reply. Other requests are acknowledged."""
    global name
    while True:
        message = backlog.pop(0) if backlog else receive()
        body = message["body"]
        name = message["dest"]
        fields = handlers.get(body["type"], lambda _: {})(body) or {}
        send(message["src"], {"type": body["type"] + "_ok", **fields, "in_reply_to": body["msg_id"]})
