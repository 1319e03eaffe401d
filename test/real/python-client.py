"""Uses the installed package's client. Arguments: the scenario and the server's URL. Its last line is a JSON report."""

import itertools
import json
import sys
import time
import urllib.request
from datetime import datetime, timedelta

import skein

scenario, url = sys.argv[1:3]
client = skein.Client(url, "support")


def failure(act):
    try:
        act()
    except skein.SkeinError as error:
        return [type(error).__name__, getattr(error, "code", None)]
    raise AssertionError("no error was raised")


def messages():
    sent = client.send("wait", {"text": "é😀"}, key=" spaced ")
    late = failure(lambda: client.result(sent, timeout_ms=50))
    doomed = client.send("wait", {"text": "doomed"})
    return {
        "late": late,
        "repeat": client.send("wait", {"text": "é😀"}, key=" spaced ") == sent,
        "conflict": failure(lambda: client.send("wait", {"text": "other"}, key=" spaced ")),
        "signals": [client.signal(sent, "go", 1), client.signal(sent, "go", 2)],
        "result": client.result(sent),
        "ended": [client.signal(sent, "go"), client.cancel(sent)],
        "cancelled": [client.cancel(doomed), failure(lambda: client.result(doomed))],
        "failed": failure(lambda: client.call("note", {"text": "fail"})),
        "invalid": failure(lambda: client.send("note", {"text": 1})),
        "large": failure(lambda: client.send("note", {"text": "x" * 20_000_000})),
        "unknown": failure(lambda: client.result("0" * 32)),
        "token": failure(lambda: skein.Client(url, "support", token="not-the-right-token").send("note", {"text": ""})),
    }


def lossy():
    for text in ("one", "two", "three"):
        client.call("note", {"text": text})
    sent = client.send("wait", {"text": "lossy"})
    signals = [client.signal(sent, "go", 1), client.signal(sent, "go", 2)]
    outputs = client.outputs(after=0, contracts=["noted"])
    client.call("note", {"text": "last"})
    return {
        "signals": signals,
        "result": client.result(sent),
        "outputs": [one.data["text"] for one in itertools.islice(outputs, 4)],
    }


def until(message, read):
    while not (value := read()):
        assert (now := client.describe(message)).error is None, now
        time.sleep(0.05)
    return value


def addressed():
    name = "order/17 é?"
    sent = client.send("refund", {"text": "yes"}, id=name, attributes={"customer": "acme"}, priority=3)
    repeated = client.send("refund", {"text": "yes"}, id=name)
    public = until(name, lambda: client.describe(name).status)["url"]
    path = public.removeprefix("https://hooks.invalid")
    hook = urllib.request.Request(url + path, b'{"paid":1}', {"Content-Type": "application/json"})
    urllib.request.build_opener(urllib.request.ProxyHandler({})).open(hook).close()
    (approval,) = until(name, client.approvals)
    waiting = client.describe(name)
    client.approve(approval.id)
    approved = client.result(name)

    other = client.send("refund", {"text": "no"})
    token = until(other, lambda: client.describe(other).status)["token"]
    callbacks = [client.callback(token, "first"), client.callback(token, "second")]
    (refused,) = until(other, client.approvals)
    client.reject(refused.id, "no receipt")

    client.send("note", {"text": ""}, id="later", delay_ms=600_000)
    client.send("note", {"text": ""}, id="tomorrow", at=datetime.now() + timedelta(days=1))
    return {
        "same": sent == repeated == waiting.id == approval.correlation,
        "waiting": [waiting.name, waiting.attributes, approval.reason, approval.data["input"]],
        "results": [approved, client.result(other)],
        "callbacks": callbacks,
        "found": [one.name for one in client.find({"customer": "acme"})],
        "decided": failure(lambda: client.approve(refused.id)),
        "delayed": [client.describe("later").state, client.describe("tomorrow").state],
        "streams": [
            client.cancel("later") and failure(client.stream("later").text),
            failure(client.stream(client.send("note", {"text": "fail"})).text),
            failure(client.stream("nothing").text),
        ],
    }


def killed():
    stream = client.stream(client.send("answer", {"text": ""}, id="answer"))
    for text in stream.texts():
        if text.endswith("é1.99 "):
            print("halfway")
    events = list(stream)
    discard = next(event for event in events if isinstance(event, skein.Discard))
    return {"live": text, "final": stream.text(), "rest": "".join(client.stream("answer", after=discard.cursor).chunks())}


def unavailable():
    try:
        skein.Client(url, "support", retry_ms=100).send("note", {"text": ""})
    except skein.UnavailableError as error:
        return {"has_key": error.key is not None, "may_have_applied": error.may_have_applied}


print(json.dumps(globals()[scenario]()))
