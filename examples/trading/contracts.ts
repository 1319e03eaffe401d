/** The messages of the desk. Prices and statistics are numbers; cash and sizes are exact decimal text. */
import { type DataOf, defineContract, Type } from 'skein/fleet';

export const SYMBOLS_MAX = 100;
export const SYMBOL_CHARS_MAX = 100;
export const PRICE_MIN = 1e-6;
export const PRICE_MAX = 1e9;

const date = Type.String({ pattern: '^[12][0-9]{3}-(0[1-9]|1[0-2])-(0[1-9]|[12][0-9]|3[01])$' });
const symbol = Type.String({ minLength: 1, maxLength: SYMBOL_CHARS_MAX });
const price = Type.Number({ minimum: PRICE_MIN, maximum: PRICE_MAX });
const decimal = Type.String({ pattern: '^-?[0-9]+(\\.[0-9]{1,6})?$' });
const side = Type.Enum(['BUY', 'SELL']);
const bar = Type.Object({ symbol, open: price, close: price });

/** One trading day, or one week or month. Sessions must arrive in date order; one that is not newer than the last is ignored. */
export const Session = defineContract(
  'desk.event.session.v1',
  Type.Object({ date, bars: Type.Array(bar, { minItems: 1, maxItems: SYMBOLS_MAX }) }),
);

const view = Type.Object({
  bar,
  /** The return since the previous close. */
  change: Type.Number(),
  /** The recent standard deviation of that return. */
  volatility: Type.Number(),
  /** Whether to hold the symbol from the next session on. */
  long: Type.Boolean(),
  /** The rule that decided it. */
  reason: Type.String(),
});
const views = Type.Object({ date, views: Type.Array(view) });

export const Signals = defineContract('desk.event.signals.v1', views);
/** The signals after the risk rules, which can only turn `long` off. */
export const Targets = defineContract('desk.event.targets.v1', views);

const order = Type.Object({
  /** The same for every attempt, also after a crash. */
  id: Type.String(),
  side,
  size: decimal,
  /** The size at the decision price. */
  notional: Type.Number(),
  decidedOn: date,
  decisionPrice: price,
  /** Whether the desk has never traded the symbol before. */
  newSymbol: Type.Boolean(),
  /** The session in which to execute it, which is later than `decidedOn`. */
  date,
  bar,
});

const execution = Type.Object({
  orderId: Type.String(),
  date,
  decidedOn: date,
  symbol,
  side,
  timing: Type.Enum(['open', 'close']),
  status: Type.Enum(['filled', 'partial', 'rejected']),
  size: decimal,
  price: Type.Number(),
  /** What the size cost or brought, before the fee. */
  value: decimal,
  fee: decimal,
  slippageBps: Type.Number(),
});

export const Order = defineContract('desk.intent.order.v1', order, { result: execution });
export const Execution = defineContract('desk.event.execution.v1', execution);

/** The books at a session's close. */
export const Valuation = defineContract(
  'desk.event.valuation.v1',
  Type.Object({
    date,
    equity: Type.Number(),
    cash: decimal,
    positions: Type.Array(Type.Object({ symbol, size: decimal, price })),
    /** How many of the orders decided on this close were cut down by a limit. */
    trimmed: Type.Integer(),
  }),
);

export type Session = DataOf<typeof Session>;
export type Bar = Session['bars'][number];
export type View = DataOf<typeof Signals>['views'][number];
export type Order = DataOf<typeof Order>;
export type Execution = DataOf<typeof Execution>;
export type Valuation = DataOf<typeof Valuation>;
