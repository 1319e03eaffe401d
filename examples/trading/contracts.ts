/**
 * The messages of the desk. Its stages exchange Skein's built-in trading contracts, and the desk's
 * own carry prices and books. In those, prices and statistics are numbers, and cash and sizes are
 * exact decimal text.
 */
import { trading } from 'skein';
import { type DataOf, defineContract, Type } from 'skein/fleet';
import { HEDGE_SUFFIX } from './hedge.ts';

export const SYMBOLS_MAX = 100;
export const SYMBOL_CHARS_MAX = 100;
export const PRICE_MIN = 1e-6;
export const PRICE_MAX = 1e9;

export const {
  OpportunityEvent: Opportunity,
  AllocateIntent: Allocate,
  RiskContextState: RiskContext,
  RouteIntent: Route,
  FillEvent: Fill,
  AlertEvent: Alert,
  SnapshotEvent: Snapshot,
} = trading;

const date = Type.String({ pattern: '^[12][0-9]{3}-(0[1-9]|1[0-2])-(0[1-9]|[12][0-9]|3[01])$' });
const symbol = Type.String({ minLength: 1, maxLength: SYMBOL_CHARS_MAX });
const instrument = Type.String({ minLength: 1, maxLength: SYMBOL_CHARS_MAX + HEDGE_SUFFIX.length });
const timing = Type.Enum(['open', 'close']);
const price = Type.Number({ minimum: PRICE_MIN, maximum: PRICE_MAX });
const decimal = Type.String({ pattern: '^-?[0-9]+(\\.[0-9]{1,6})?$' });
const side = Type.Enum(['BUY', 'SELL']);
const bar = Type.Object({ symbol, open: price, close: price });

/**
 * One trading day, or one week or month. Sessions must arrive in date order; one that is not newer
 * than the last is ignored.
 */
export const Session = defineContract(
  'desk.event.session.v1',
  Type.Object({ date, bars: Type.Array(bar, { minItems: 1, maxItems: SYMBOLS_MAX }) }),
);

/** A session that is newer than the last, with one bar for each symbol. */
export const Bars = defineContract(
  'desk.event.bars.v1',
  Type.Object({ date, bars: Type.Array(bar) }),
);

const quote = Type.Object({
  bar,
  /** The return since the previous close. */
  change: Type.Number(),
  /** The recent standard deviation of that return. */
  volatility: Type.Number(),
});
/** A session's prices. They follow the opportunities that the signal agent has found in them. */
export const Quotes = defineContract(
  'desk.event.quotes.v1',
  Type.Object({ date, quotes: Type.Array(quote) }),
);

/** `long` says whether to hold the symbol from the next session on. */
const view = Type.Object({ ...quote.properties, long: Type.Boolean() });
/** The result is the fraction of the Kelly size that the portfolio is to hold. */
export const Targets = defineContract(
  'desk.intent.tune.v1',
  Type.Object({ date, views: Type.Array(view) }),
  {
    result: Type.Number({ minimum: 0, maximum: 1 }),
  },
);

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
  bar: Type.Object({ symbol: instrument, open: price, close: price }),
});

const execution = Type.Object({
  orderId: Type.String(),
  date,
  decidedOn: date,
  symbol: instrument,
  side,
  timing,
  status: Type.Enum(['filled', 'partial', 'rejected']),
  size: decimal,
  price: Type.Number(),
  /** What the size cost or brought, before the fee. */
  value: decimal,
  fee: decimal,
  slippageBps: Type.Number(),
  /** The hash of the policy under which the gate approved the order. */
  policyHash: Type.Optional(Type.String()),
});

/** Opens an order in the order agent's blotter. Only an open order is routed. */
export const Order = defineContract('desk.intent.order.v1', order, { result: Type.Null() });
/** Reads an open order. */
export const FindOrder = defineContract(
  'desk.intent.find-order.v1',
  Type.Object({ id: Type.String() }),
  {
    result: Type.Union([order, Type.Null()]),
  },
);
/**
 * Closes an order, so that it can no longer be executed. The result is its execution, if it had
 * one.
 */
export const CloseOrder = defineContract(
  'desk.intent.close-order.v1',
  Type.Object({ id: Type.String() }),
  {
    result: Type.Union([execution, Type.Null()]),
  },
);
/**
 * The approved order, with what a paper venue needs besides. A gated contract cannot be called, so
 * this one wraps it.
 */
export const RoutedOrder = defineContract(
  'desk.intent.routed-order.v2',
  Type.Object({ route: Type.Unsafe<trading.Route>(Route.schema), order, timing }),
  { result: execution },
);
export const Execution = defineContract('desk.event.execution.v1', execution);

/**
 * The positions as they will be after the planned trades, with their present hedges. The result
 * adjusts the hedges.
 */
export const Exposure = defineContract(
  'desk.intent.hedge.v1',
  Type.Object({
    date,
    equity: Type.Number(),
    positions: Type.Array(
      Type.Object({
        symbol,
        size: Type.Number(),
        hedge: decimal,
        price,
        volatility: Type.Number(),
      }),
    ),
  }),
  {
    result: Type.Array(
      Type.Object({
        symbol: instrument,
        side,
        size: decimal,
        notional: Type.Number(),
        decisionPrice: price,
      }),
    ),
  },
);
/**
 * Why a hedge was traded: the unhedged volatility as a share of the equity, and the share of the
 * positions to hedge.
 */
export const Cover = defineContract(
  'desk.event.cover.v2',
  Type.Object({
    orderId: Type.String(),
    ticker: Type.String(),
    risk: Type.Number(),
    ratio: Type.Number(),
  }),
);

/** The books at a session's close. */
export const Valuation = defineContract(
  'desk.event.valuation.v1',
  Type.Object({
    date,
    equity: Type.Number(),
    cash: decimal,
    positions: Type.Array(Type.Object({ symbol: instrument, size: decimal, price })),
    /** How many of the orders decided on this close were cut down by a limit. */
    trimmed: Type.Integer(),
    /** The Kelly fraction that sized them. */
    kelly: Type.Optional(Type.Number()),
  }),
);

/** The books while no order is open. The call fails if the venue's account differs. */
export const Reconciliation = defineContract(
  'desk.intent.reconcile.v1',
  Type.Object({
    date,
    cash: decimal,
    positions: Type.Array(Type.Object({ symbol: instrument, size: decimal, pricedOn: date })),
  }),
  { result: Type.Null() },
);

const finding = Type.Object({
  date,
  severity: Type.Enum(['notice', 'warning']),
  text: Type.String(),
});
export const Finding = defineContract('desk.event.finding.v1', finding);

/**
 * A month's equity, its deepest fall below the all-time peak, and the findings that arrived since
 * the last statement.
 */
export const Statement = defineContract(
  'desk.event.statement.v1',
  Type.Object({
    month: Type.String(),
    opening: Type.Number(),
    closing: Type.Number(),
    peak: Type.Number(),
    drawdown: Type.Number(),
    findings: Type.Array(finding),
  }),
);

export type Session = DataOf<typeof Session>;
export type Bar = Session['bars'][number];
export type View = DataOf<typeof Targets>['views'][number];
export type Quote = DataOf<typeof Quotes>['quotes'][number];
export type Order = DataOf<typeof Order>;
export type Execution = DataOf<typeof Execution>;
/** A trade that is decided, and becomes an order in the next session. */
export type Ticket = Pick<Order, 'side' | 'size' | 'notional' | 'decisionPrice'> & {
  readonly symbol: string;
};
export type Finding = DataOf<typeof Finding>;
export type Statement = DataOf<typeof Statement>;
export type Valuation = DataOf<typeof Valuation>;
