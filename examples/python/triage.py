"""An agent in Python: drafts a refund for a ticket, asks another agent for the amount, and emits the refund."""

from skein import Context, NonRetryableError, serve


def triage(ticket: dict[str, str], ctx: Context) -> None:
    if not ticket["text"].strip():
        raise NonRetryableError("the ticket has no text")

    def draft(idempotency_key: str) -> str:
        ctx.spend(tokens=120, usd=0.002)  # a model would be called here
        return f"Refund for: {ticket['text']}"

    reason = ctx.step("draft", draft)
    quote = ctx.call("shop.intent.quote.v1", {"text": reason})
    ctx.emit("shop.intent.refund.v1", {"id": ticket["id"], "reason": reason, "amount": quote["amount"]})


serve(triage)
