"""A synchronous worker for tests: the text of a message names its handler. Its argument is a file for what happened."""

import datetime
import os
import sys
import threading
import time

import skein
from skein import Backoff, Cost

ASK = "test.intent.ask.v1"
FAST = Backoff(initial_ms=1, max_ms=2)


def log(text):
    """Returns how often this text has been logged."""
    with open(sys.argv[1], "a+", encoding="utf-8") as file:
        print(text, file=file)
        file.seek(0)
        return file.read().splitlines().count(text)


def retries(ctx):
    def flaky(key):
        ctx.spend(input_tokens=2, output_tokens=1, model="small")
        if log(key) < 3:
            raise skein.RetryableError("busy", retry_after_ms=5)
        return "third"

    def broken(_key):
        log("broken")
        raise KeyError("lamp")

    first = ctx.step("flaky", flaky, max_attempts=3, backoff=FAST)
    try:
        ctx.step("broken", broken, max_attempts=2, backoff=FAST)
    except skein.StepError as error:
        ctx.sleep(20)
        return [first, error.error_type, str(error)]


def declined(ctx):
    def pay(_key):
        log(f"pay {ctx.step_attempt}")
        raise ConnectionError("busy") if ctx.step_attempt < 3 else ValueError("declined")

    ctx.step("pay", pay, max_attempts=9, backoff=FAST, should_retry=lambda error: isinstance(error, ConnectionError))


def late(ctx):
    def slow(_key):
        ctx.cancelled.wait()

    def should_retry(error):
        return log(type(error).__name__) < 2

    ctx.step("slow", slow, timeout_ms=30, max_attempts=9, backoff=FAST, should_retry=should_retry)


def mistyped(ctx):
    ctx.step("pay", lambda _key: log("paid") / 0, should_retry=lambda error: error.status)


def timeouts(ctx):
    def slow(_key):
        ctx.cancelled.wait()
        time.sleep(0.2)
        ctx.spend(tokens=5)
        return "late"

    try:
        return ctx.step("slow", slow, timeout_ms=30, max_attempts=2, backoff=FAST)
    except skein.StepTimeoutError as error:
        return str(error)


def reserves(ctx):
    ctx.step("cheap", lambda _key: log("cheap"), reserve=Cost(tokens=10))
    ctx.step("dear", lambda _key: log("dear"), reserve=Cost(tokens=1000))


def unstorable(ctx):
    try:
        ctx.step("pay", lambda _key: {"at": datetime.datetime.now(), "count": log("paid")})
    except Exception:
        log("paid")


def clock(ctx):
    before = ctx.current_time()
    log(str(before))
    ctx.sleep(datetime.datetime.fromtimestamp((before + 300) / 1000))
    return [ctx.current_time() - before >= 300, ctx.patched("new")]


def calls(ctx):
    texts = [one["text"] for one in ctx.call_all(ASK, ({"text": text} for text in "abc"), concurrency=2)]
    try:
        ctx.call(ASK, {"text": "fail"})
    except skein.MessageFailedError as error:
        return [texts, error.code]


def learns(ctx):
    ctx.learn("lamps break", tags=["ada"])
    ctx.learn("lamps shine", tags=["bob"])


def verifies(ctx):
    [found] = ctx.recall("break")
    ctx.verify(found["id"], False, "switched one on")


def revises(ctx):
    [found] = ctx.recall("shine")
    ctx.revise(found["id"], "lamps glow", confidence=300)
    [revised] = ctx.recall("glow")
    return [revised["text"], revised["confidence"], ctx.forget(found["id"]), ctx.forget(found["id"])]


def recalls(ctx):
    return [found["text"] for found in ctx.recall("lamps", tags=["bob"])]


def stubborn(ctx):
    ctx.step("hang", lambda _key: [log(str(os.getpid())), time.sleep(600)], timeout_ms=600_000)


def nested(ctx):
    ctx.step("outer", lambda _key: ctx.current_time())


def streams(ctx):
    def answer(_key):
        tries = log("answer")
        thread = threading.Thread(target=ctx.write, args=(f"try {tries}",))
        thread.start()
        thread.join()
        if tries == 1:
            raise ValueError("cut off")
        if tries == 2:
            ctx.cancelled.wait()
        ctx.write(" done")

    ctx.write("<")
    ctx.step("answer", answer, max_attempts=3, backoff=FAST, timeout_ms=1000)
    ctx.sleep(20)
    ctx.write(">")


def hooked(ctx):
    hook = ctx.callback()
    ctx.write("asked ")
    ctx.set_status(hook.token)
    ctx.wait_for_signal("go")
    ctx.write(hook.result())
    ctx.sleep(20)


def unaddressed(ctx):
    return ctx.callback().url


def observed(ctx):
    child = ctx.start(ASK, {"text": "child"}, attributes={"role": "child"})
    hook = ctx.callback()
    ctx.set_attributes({"customer": "acme"})
    ctx.set_status({"token": hook.token, "child": child})
    posted = hook.result()
    missed = ctx.callback(timeout_ms=1).result()
    decision = ctx.authorize("refund", {"cents": 5}, approval="a refund")
    return [posted, missed, bool(decision), decision.reason]


skein.serve(lambda data, ctx: globals()[data["text"]](ctx))
