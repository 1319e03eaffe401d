/** What this desk says beyond the trading contracts of Skein: the links that those name and leave open. */
import { defineContract, trading, Type } from 'skein';

const closed = { additionalProperties: false } as const;
const Key = Type.String({ minLength: 1, maxLength: 128 });
const Word = Type.String({ minLength: 1, maxLength: 200 });
const Decimal = Type.String({ pattern: '^-?(0|[1-9][0-9]{0,17})(\\.[0-9]{1,12})?$' });
const Side = Type.Enum(['BUY', 'SELL']);
const { approval: Approval } = (
  trading.RouteIntent.schema as unknown as { properties: { approval: ReturnType<typeof Type.Unsafe<trading.Approval>> } }
).properties;

/** Order to Execution: one order for one venue. As risky as the route that it comes from. */
export const SubmitIntent = defineContract(
  'order.intent.submit.v1',
  Type.Object(
    { order_id: Key, client_order_id: Key, symbol: Word, side: Side, size: Decimal, price_limit: Decimal, approval: Approval },
    closed,
  ),
  { idempotency: 'order_id', orderingKey: 'symbol', signing: 'each', risk: 'gated', ttlMax: 600_000, p50: 80, p95: 150 },
);

/** What became of an order that was not simply filled: policy and venue have a say. */
export const OutcomeEvent = defineContract(
  'order.event.outcome.v1',
  Type.Object(
    {
      order_id: Key,
      symbol: Word,
      by: Type.Enum(['policy', 'venue']),
      verdict: Type.Enum(['approved', 'trimmed', 'denied', 'rejected', 'expired']),
      asked: Decimal,
      given: Decimal,
      /** The limit, or the venue's words. */
      reason: Type.String({ maxLength: 1000 }),
    },
    closed,
  ),
  { orderingKey: 'symbol' },
);

/** Hedger to Compliance: how much of the desk is in one instrument after a fill, and whether some of it is taken back. */
export const CoverEvent = defineContract(
  'hedger.event.cover.v1',
  Type.Object(
    { cover_id: Key, order_id: Key, symbol: Word, exposure: Decimal, share_pct: Decimal, reduces: Type.Boolean() },
    closed,
  ),
  { idempotency: 'cover_id', orderingKey: 'symbol' },
);
