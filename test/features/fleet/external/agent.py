"""A worker for tests: the text of each message selects what it does. Its argument is a file for the steps that ran."""

import os
import sys
import threading
import time

from skein import NonRetryableError, RequestError, serve

together = threading.Barrier(3)
tried = set()


def handle(data, ctx):
    text = data["text"]

    def logged(_key):
        with open(sys.argv[1], "a", encoding="utf-8") as log:
            print(text, file=log)
        ctx.spend(tokens=7, usd=0.5)
        return "stored"

    def flaky(key):
        if key not in tried:
            tried.add(key)
            raise ValueError("flaky")
        return "recovered"

    if text == "durable":
        print("this goes to standard error")
        parts = [ctx.step("log", logged)]
        ctx.sleep(50)
        parts.append(ctx.wait_for_signal("go"))
        parts.append(str(ctx.wait_for_signal("never", 1)))
        parts.append(ctx.call("test.intent.ask.v1", {"text": "called"})["text"])
        text = " ".join(parts)
    elif text == "twice":
        ctx.step("log", logged)
        ctx.sleep(50)
        ctx.step("log", logged)
    elif text == "learn":
        ctx.learn("lamps break in transit")
    elif text == "recall":
        text = " ".join(found["text"] for found in ctx.recall("lamps"))
    elif text in ("mode", "unknown"):
        text = f"{ctx.flag(text)} {ctx.flag(text, key='acme')}"
    elif text == "count":
        ctx.set_state(ctx.state + 1)
        text = str(ctx.state)
    elif text == "flaky":
        text = ctx.step("flaky", flaky)
    elif text == "caught":
        try:
            ctx.call("test.intent.ask.v1", {"text": "fail"})
        except RequestError as error:
            text = str(error)
    elif text in ("poison", "innocent"):
        ctx.step("log", logged)
        if ctx.attempt == 1:
            together.wait()
        if text == "poison":
            os._exit(3)
        time.sleep(60 if ctx.attempt == 1 else 0.2)
    elif text == "hang":
        ctx.step("log", logged)
        time.sleep(600)
    elif text == "refuse":
        raise NonRetryableError("refused")
    elif text == "pid":
        text = str(os.getpid())
    ctx.emit("test.event.note.v1", {"text": 1 if text == "invalid" else text})


serve(handle)
