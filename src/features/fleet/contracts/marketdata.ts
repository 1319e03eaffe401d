/**
 * Contracts for market data (ticks and bars), the input of the trading pipeline. Prices and sizes
 * are decimal strings, and times are in ms since the Unix epoch.
 */
import type { Static } from 'typebox';
import { type Contract, builtInContract, Type } from '../../../core/protocol/index.ts';
import {
  Amount,
  closed,
  Count,
  Decimal,
  Key,
  Time,
  ShortText,
} from '../../../core/contracts/field-schemas.ts';

/**
 * An instrument in the unified notation of exchanges, such as `XAUUSD`, `BTC/USDT` or
 * `BTC/USDT:USDT-260327`.
 */
export const Symbol = Type.String({ pattern: '^[A-Z0-9][A-Z0-9_.:/-]{0,39}$' });

const Tick = Type.Object(
  {
    tick_id: Key,
    symbol: Symbol,
    venue: ShortText,
    bid: Decimal,
    ask: Decimal,
    bid_size: Amount,
    ask_size: Amount,
    last: Type.Optional(Decimal),
    last_size: Type.Optional(Amount),
    /** The venue's own timestamp. The envelope has the time at which the tick was forwarded. */
    venue_time: Time,
    /** Increments for each venue and symbol, so that gaps can be detected. */
    sequence: Count,
  },
  closed,
);

const Bar = Type.Object(
  {
    /**
     * Built from the venue, symbol, interval and opening time, so the same bar always has the same
     * id.
     */
    bar_id: Key,
    symbol: Symbol,
    venue: ShortText,
    interval_ms: Type.Integer({ minimum: 1000, maximum: 31 * 24 * 3_600_000 }),
    opened_at: Time,
    open: Decimal,
    high: Decimal,
    low: Decimal,
    close: Decimal,
    volume: Amount,
    trades: Type.Optional(Count),
    /** False until the interval has ended. */
    final: Type.Boolean(),
  },
  closed,
);

const terms = {
  durability: 'ephemeral',
  journal: 'window',
  orderingKey: 'symbol',
  ttlMax: 10_000,
  p50: 40,
  p95: 75,
} as const;

export const TickEvent: Contract<Static<typeof Tick>> = builtInContract(
  'marketdata.event.tick.v1',
  Tick,
  {
    ...terms,
    idempotency: 'tick_id',
  },
);
export const BarEvent: Contract<Static<typeof Bar>> = builtInContract(
  'marketdata.event.bar.v1',
  Bar,
  {
    ...terms,
    idempotency: 'bar_id',
  },
);
