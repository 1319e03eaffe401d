"""Remote members that log what they do as JSON lines. The argument has their options, and standard input has commands."""

import asyncio
import json
import os
import ssl
import sys
import threading
import time

from skein import AsyncMember, Member, MemberError

options = json.loads(sys.argv[1])
true_time, clock_error_s = time.time, options.pop("clock_error_s", 0)
time.time = lambda: true_time() + clock_error_s
is_async = options.pop("async", False)
if "ca" in options:
    options["ssl_context"] = ssl.create_default_context(cafile=options.pop("ca"))
contexts = []
ANSWERS = {
    "numbers": {"\uffff": [1.0, -0.0, 1e-7, 1.5e-6, 1e16, 1e21, 2.5e300, 10**20], "😀": ("é\n",)},
    "nan": float("nan"),
    "rounded": 2**53 + 1,
    "set": {1},
}


def log(event, ctx=None, **fields):
    about = {} if ctx is None else {"member": ctx.member, "id": ctx.idempotency_key}
    os.write(1, f"{json.dumps({'event': event, 'time': true_time() * 1000, **about, **fields})}\n".encode())


def prepare(payload, ctx):
    contexts.append(ctx)
    log("prepare", ctx)
    if "usd" in payload:
        ctx.spend(usd=payload["usd"])
    if payload.get("conflict") == ctx.member:
        ctx.conflict("already newer")
    return payload.pop("version")


def commit(payload, prepared, ctx):
    log("commit", ctx, prepared=prepared)
    if payload.get("exit") == ctx.member:
        sys.exit("no disk")


def abort(payload, prepared, ctx):
    log("abort", ctx, prepared=prepared)


def answer(payload, ctx):
    contexts.append(ctx)
    log("answer", ctx)
    if payload["text"] == "hang":
        ctx.cancelled.wait()
        log("cancelled", ctx)
    return "x" * 17 * 2**20 if payload["text"] == "huge" else ANSWERS.get(payload["text"], "python")


async def answer_async(payload, ctx):
    if payload["text"] != "hang":
        return answer(payload, ctx)
    log("answer", ctx)
    try:
        await asyncio.Event().wait()
    finally:
        log("cancelled", ctx)


def as_async(function):
    async def call(*args):
        return function(*args)

    return call


def obey(member, run):
    global clock_error_s
    for command in iter(lambda: os.read(0, 100).decode().strip(), ""):
        if command == "rotate":
            run(member.rotate_key())
        elif command == "leave":
            run(member.leave())
        elif command == "spend":
            contexts[-1].spend(usd=0.5)
        elif command == "jump":
            clock_error_s += 9 * 3600
        elif command == "decided":
            while contexts[-1].at is None:
                time.sleep(0.01)
        log(command, key=member.public_key, connected=member.is_connected)


def on_error(error):
    log("error", code=error.code)


async def main():
    functions = {function.__name__: as_async(function) for function in (prepare, commit, abort)}
    async with AsyncMember(**options, **functions, answer=answer_async, on_error=on_error) as member:
        loop = asyncio.get_running_loop()
        log("joined", key=member.public_key)
        commands = threading.Thread(
            target=obey, args=(member, lambda work: asyncio.run_coroutine_threadsafe(work, loop).result())
        )
        commands.daemon = True
        commands.start()
        await member.wait()


try:
    if is_async:
        asyncio.run(main())
    else:
        with Member(**options, prepare=prepare, commit=commit, abort=abort, answer=answer, on_error=on_error) as member:
            log("joined", key=member.public_key)
            threading.Thread(target=obey, args=(member, lambda result: result), daemon=True).start()
            member.wait()
    log("left")
except (MemberError, ValueError, TypeError, ImportError) as error:
    log("raised", code=getattr(error, "code", type(error).__name__), message=str(error))
