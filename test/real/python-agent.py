"""The worker of the fleet in python.test.ts."""

import skein


async def handle(data, ctx):
    if ctx.contract == "shop.intent.wait.v1":
        return [data["text"], await ctx.wait_for_signal("go"), await ctx.wait_for_signal("go")]
    if data["text"] == "fail":
        raise skein.NonRetryableError("refused")
    ctx.emit("shop.event.noted.v1", data)
    return None


skein.serve(handle)
