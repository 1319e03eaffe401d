"""The worker of the fleet in python.test.ts."""

import asyncio
from pathlib import Path

import skein


def count(name):
    """How often this has been called with the name, in any process."""
    path = Path(name)
    path.write_text(f"{path.read_text() if path.exists() else ''}x")
    return len(path.read_text())


async def answer(ctx):
    async def intro(_key):
        await ctx.write(f"intro {count('intro')}: ")

    async def generate(_key):
        tries = count("generate")
        for number in range(200):
            await ctx.write(f"é{tries}.{number} ")
            if tries == 1 and number == 99:
                await asyncio.Event().wait()  # until the fleet is killed

    await ctx.write("> ")
    await ctx.step("intro", intro)
    await ctx.step("generate", generate)
    await ctx.write("😀")


async def refund(data, ctx):
    hook = await ctx.callback()
    await ctx.set_status({"url": hook.url, "token": hook.token})
    posted = await hook.result()
    decision = await ctx.authorize("refund", data, approval="a refund")
    return [posted, decision.allowed]


async def handle(data, ctx):
    if ctx.contract == "shop.intent.answer.v1":
        return await answer(ctx)
    if ctx.contract == "shop.intent.refund.v1":
        return await refund(data, ctx)
    if ctx.contract == "shop.intent.wait.v1":
        return [data["text"], await ctx.wait_for_signal("go"), await ctx.wait_for_signal("go")]
    if data["text"] == "fail":
        raise skein.NonRetryableError("refused")
    ctx.emit("shop.event.noted.v1", data)
    return None


skein.serve(handle)
