"""Uses the installed package's client. Arguments: the scenario and the server's URL. Its last line is a JSON report."""

import itertools
import json
import sys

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


def unavailable():
    try:
        skein.Client(url, "support", retry_ms=100).send("note", {"text": ""})
    except skein.UnavailableError as error:
        return {"has_key": error.key is not None, "may_have_applied": error.may_have_applied}


print(json.dumps(globals()[scenario]()))
