"""An asynchronous worker for tests: the text of a message names its handler. Its argument is a file for what happened."""

import asyncio
import datetime
import sys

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


async def retries(ctx):
    async def flaky(key):
        ctx.spend(input_tokens=2, output_tokens=1, model="small")
        if log(key) < 3:
            raise skein.RetryableError("busy", retry_after_ms=5)
        return "third"

    def broken(_key):
        log("broken")
        raise KeyError("lamp")

    first = await ctx.step("flaky", flaky, max_attempts=3, backoff=FAST)
    try:
        await ctx.step("broken", broken, max_attempts=2, backoff=FAST)
    except skein.StepError as error:
        await ctx.sleep(20)
        return [first, error.error_type, str(error)]


async def declined(ctx):
    def pay(_key):
        log(f"pay {ctx.step_attempt}")
        raise ConnectionError("busy") if ctx.step_attempt < 3 else ValueError("declined")

    await ctx.step("pay", pay, max_attempts=9, backoff=FAST, should_retry=lambda error: isinstance(error, ConnectionError))


async def late(ctx):
    async def slow(_key):
        await asyncio.sleep(600)

    def should_retry(error):
        return log(type(error).__name__) < 2

    await ctx.step("slow", slow, timeout_ms=30, max_attempts=9, backoff=FAST, should_retry=should_retry)


async def mistyped(ctx):
    await ctx.step("pay", lambda _key: log("paid") / 0, should_retry=lambda error: error.status)


async def timeouts(ctx):
    async def slow(_key):
        try:
            await asyncio.sleep(600)
        finally:
            ctx.spend(tokens=5)

    try:
        return await ctx.step("slow", slow, timeout_ms=30, max_attempts=2, backoff=FAST)
    except skein.StepTimeoutError as error:
        return str(error)


async def reserves(ctx):
    await ctx.step("cheap", lambda _key: log("cheap"), reserve=Cost(tokens=10))
    await ctx.step("dear", lambda _key: log("dear"), reserve=Cost(tokens=1000))


async def unstorable(ctx):
    try:
        await ctx.step("pay", lambda _key: {"at": datetime.datetime.now(), "count": log("paid")})
    except Exception:
        log("paid")


async def clock(ctx):
    before = await ctx.current_time()
    log(str(before))
    await ctx.sleep(datetime.datetime.fromtimestamp((before + 300) / 1000))
    return [await ctx.current_time() - before >= 300, await ctx.patched("new")]


async def calls(ctx):
    results = await asyncio.gather(*(ctx.call(ASK, {"text": text}) for text in "ab"))
    results += await ctx.call_all(ASK, [{"text": "c"}])
    try:
        await ctx.call(ASK, {"text": "fail"})
    except skein.MessageFailedError as error:
        return [[one["text"] for one in results], error.code]


async def learns(ctx):
    ctx.learn("lamps break", tags=["ada"])
    ctx.learn("lamps shine", tags=["bob"])


async def verifies(ctx):
    [found] = await ctx.recall("break")
    await ctx.verify(found["id"], False, "switched one on")


async def revises(ctx):
    [found] = await ctx.recall("shine")
    await ctx.revise(found["id"], "lamps glow", confidence=300)
    [revised] = await ctx.recall("glow")
    return [revised["text"], revised["confidence"], await ctx.forget(found["id"]), await ctx.forget(found["id"])]


async def recalls(ctx):
    return [found["text"] for found in await ctx.recall("lamps", tags=["bob"])]


async def nested(ctx):
    await ctx.step("outer", lambda _key: ctx.current_time())


async def branches(ctx):
    async def work(item, delays):
        await asyncio.sleep(delays[min(log(f"start {item}"), 2) - 1])  # another order in a replay
        first = await ctx.step(f"first {item}", lambda _key: f"{item}{log(f'first {item}')}")
        return await ctx.step(f"second {item}", lambda _key: f"{first}{log(f'second {item}')}")

    results = await asyncio.gather(work("a", [0, 0.05]), work("b", [0.05, 0]))
    await ctx.sleep(20)
    return results


async def beside(ctx):
    async def work():
        for number in range(3):
            await ctx.step("count", lambda _key, number=number: log(f"step {number}"))

    return (await asyncio.gather(ctx.wait_for_signal("go"), work()))[0]


async def races(ctx):
    for day in range(1000):
        paid, late = asyncio.create_task(ctx.wait_for_signal("paid")), asyncio.create_task(ctx.sleep(20 if day < 2 else 1e9))
        done, _ = await asyncio.wait([paid, late], return_when=asyncio.FIRST_COMPLETED)
        if paid in done:
            return [day, paid.result()]
        paid.cancel()
        await ctx.step("remind", lambda _key, day=day: log(f"reminder {day}"))


async def namesakes(ctx):
    async def work(item):
        await ctx.step("charge", lambda _key: item)

    await asyncio.gather(work("a"), work("b"))


async def neighbours(ctx):
    async def slow(_key):
        await asyncio.sleep(0.2)
        return log("slow")

    def flaky(_key):
        if ctx.attempt == 1:
            raise ValueError("flaky")
        return "recovered"

    return await asyncio.gather(ctx.step("slow", slow), ctx.step("flaky", flaky))


async def streams(ctx):
    async def answer(_key):
        tries = log("answer")
        await ctx.write(f"try {tries}")
        if tries == 1:
            raise ValueError("cut off")
        if tries == 2:
            await asyncio.sleep(600)
        await ctx.write(" done")

    await ctx.write("<")
    await ctx.step("answer", answer, max_attempts=3, backoff=FAST, timeout_ms=1000)
    await ctx.sleep(20)
    await ctx.write(">")


async def interleaves(ctx):
    written, failed = asyncio.Event(), asyncio.Event()

    async def kept(_key):
        await ctx.write("kept ")
        written.set()
        await failed.wait()
        await ctx.write("whole")

    async def lost(_key):
        await written.wait()
        await ctx.write("lost")
        failed.set()
        raise skein.NonRetryableError("cut off")

    await asyncio.gather(ctx.step("kept", kept), ctx.step("lost", lost), return_exceptions=True)


async def narrates(ctx):
    async def work(item, delay):
        await ctx.step(item, lambda _key: asyncio.sleep(delay))
        await ctx.write(item)

    await asyncio.gather(work("a", 0), work("b", 0.3))
    await ctx.write("!")
    await ctx.sleep(20)


async def hooked(ctx):
    hook = await ctx.callback()
    await ctx.write("asked ")
    await ctx.set_status(hook.token)
    await ctx.wait_for_signal("go")
    await ctx.write(await hook.result())
    await ctx.sleep(20)


async def observed(ctx):
    child = await ctx.start(ASK, {"text": "child"}, attributes={"role": "child"})
    hook = await ctx.callback()
    await ctx.set_attributes({"customer": "acme"})
    await ctx.set_status({"token": hook.token, "child": child})
    posted = await hook.result()
    missed = await (await ctx.callback(timeout_ms=1)).result()
    decision = await ctx.authorize("refund", {"cents": 5}, approval="a refund")
    return [posted, missed, bool(decision), decision.reason]


async def handle(data, ctx):
    return await globals()[data["text"]](ctx)


skein.serve(handle)
