/**
 * The first half of the chain: from ticks to what the desk wants to hold, and what risk says to it. A cross of two moving averages and a
 * size by U = a R - b sigma - c C: simple on purpose, but to the last digit. These agents read no clock and ask nobody, so the same messages
 * give the same decisions.
 */
import { agent, type Agent, marketdata, trading } from 'skein';
import { abs, amount, type Amount, divide, floorTo, least, text, times } from './decimal.ts';
import { INSTRUMENTS, instrumentOf } from './market.ts';
import { FEE, OPENING_CASH } from './venue.ts';

const { BarEvent, TickEvent } = marketdata;
const { AllocateIntent, FillEvent, OpportunityEvent, RiskContextState } = trading;
const TICKS_IN_BAR = 4;
const [FAST, SLOW] = [3, 9]; // bars
const FINE = amount('0.000001');
const CENT = amount('0.0001');
const PER_SYMBOL: Amount = amount('0.2'); // of what the desk owns, at most

interface OpenBar {
  readonly ticks: number;
  readonly opened: number;
  readonly open: string;
  readonly high: string;
  readonly low: string;
}

const NO_BAR: { sequence: number; bar: OpenBar | null } = { sequence: -1, bar: null };
const NO_TREND: { closes: string[]; up: boolean | null } = { closes: [], up: null };

/** Aggregates ticks into bars, ignoring ticks that arrive out of order. */
export const marketData: Agent = agent(
  'market-data',
  { inputs: [TickEvent], outputs: [BarEvent], memory: NO_BAR, slo: { p95: 75 } },
  (tick, { emit, memory, remember }) => {
    if (tick.sequence <= memory.sequence) return;
    const last = tick.last!;
    const bar = memory.bar ?? { ticks: 0, opened: tick.venue_time, open: last, high: last, low: last };
    const high = amount(last) > amount(bar.high) ? last : bar.high;
    const low = amount(last) < amount(bar.low) ? last : bar.low;
    const isFull = bar.ticks + 1 === TICKS_IN_BAR;
    remember({ sequence: tick.sequence, bar: isFull ? null : { ...bar, ticks: bar.ticks + 1, high, low } });
    if (!isFull) return;
    const { symbol, venue } = tick;
    const span = { interval_ms: 300_000, opened_at: bar.opened };
    const values = { open: bar.open, high, low, close: last, volume: '0', final: true };
    emit(BarEvent, { bar_id: `${venue}/${symbol}/${bar.opened}`, symbol, venue, ...span, ...values });
  },
);

/** Emits a signal when the fast average crosses the slow one. */
export const signal: Agent = agent(
  'signal',
  {
    inputs: [BarEvent],
    outputs: [OpportunityEvent],
    memory: NO_TREND,
    slo: { p95: 120 },
  },
  ({ symbol, bar_id: bar, close }, { emit, memory, remember }) => {
    const closes = [...memory.closes, close].slice(-SLOW);
    const mean = (values: readonly Amount[]): Amount => values.reduce((sum, one) => sum + one, 0n) / BigInt(values.length);
    const all = closes.map(amount);
    const [fast, slow] = [mean(all.slice(-FAST)), mean(all)];
    const up = fast > slow;
    remember({ closes, up: closes.length < SLOW ? null : up });
    if (closes.length < SLOW || memory.up === up) return;
    const moves = all.slice(1).map((one, at) => abs(divide(one - all[at]!, all[at]!, 1n)));
    const edge = floorTo(divide(all.at(-1)! - slow, slow, 1n), FINE); // what is expected to go on
    const score = floorTo(least(abs(edge) * 5_000n, amount('10')), CENT);
    emit(OpportunityEvent, {
      signal_id: `cross/${bar}`,
      symbol,
      score: text(up ? score : -score),
      confidence: text(least(amount('1'), abs(edge) * 400n)),
      horizon_ms: 3_600_000,
      features: { price: close, edge: text(edge), sigma: text(floorTo(mean(moves), FINE)) },
      inputs: [bar],
    });
  },
);

/** What the desk owns, as its fills say. */
export interface Book {
  readonly cash: string;
  readonly held: { readonly [symbol: string]: { readonly size: string; readonly price: string } };
}
export const EMPTY: Book = { cash: text(OPENING_CASH), held: {} };

export function booked({ cash, held }: Book, fill: trading.Fill): Book {
  const { symbol, side, filled_size: filled, price, pnl } = fill;
  const [size, sign] = [amount(filled), side === 'BUY' ? 1n : -1n];
  const before = amount(held[symbol]?.size ?? '0');
  const left = amount(cash) - sign * times(size, amount(price)) - amount(pnl.fees);
  return { cash: text(left), held: { ...held, [symbol]: { size: text(before + sign * size), price } } };
}

export function worth({ cash, held }: Book): Amount {
  return Object.values(held).reduce((sum, { size, price }) => sum + times(amount(size), amount(price)), amount(cash));
}

/** From one size of an instrument to another, with what that does to everything the desk holds. */
export function allocation(
  id: string,
  book: Book,
  symbol: string,
  price: string,
  target: Amount,
  reason: string,
  more: Partial<trading.Allocate> = {},
): trading.Allocate {
  const current = amount(book.held[symbol]?.size ?? '0');
  const exposures = INSTRUMENTS.map((each) => {
    const { size = '0', price: at = '0' } = book.held[each.symbol] ?? {};
    const isIt = each.symbol === symbol;
    const before = times(amount(size), amount(isIt ? price : at));
    return { symbol: each.symbol, before: text(before), after: text(isIt ? times(target, amount(price)) : before) };
  });
  const gross = exposures.reduce((sum, { after }) => sum + amount(after), 0n);
  return {
    allocation_id: id,
    symbol,
    target_size: text(target),
    current_size: text(current),
    exposure_deltas: exposures,
    reason_codes: [reason],
    confidence: '1',
    risk_score: '0',
    constraints: { leverage: text(divide(gross, worth(book), CENT)) },
    ...more,
  };
}

/** How much of an instrument: more the surer, the calmer and the cheaper it is; nothing where the averages point down. */
export function portfolioBy([a, b, c]: readonly [a: string, b: string, c: string]): Agent {
  return agent(
    'portfolio',
    { inputs: [OpportunityEvent, FillEvent], outputs: [AllocateIntent], order: 'all', memory: EMPTY, slo: { p95: 140 } },
    (heard, { emit, memory: book, remember }) => {
      if ('fill_id' in heard) return remember(booked(book, heard));
      const { signal_id: id, symbol, score, confidence, features } = heard;
      const [edge, sigma] = [amount(features['edge']!), amount(features['sigma']!)];
      const utility = floorTo((amount(a) * edge - amount(b) * sigma - amount(c) * FEE) / amount('1'), FINE);
      const share = amount(score) <= 0n || utility <= 0n ? 0n : least(PER_SYMBOL, utility);
      const price = features['price']!;
      const target = divide((worth(book) * share) / amount('1'), amount(price), instrumentOf(symbol).lot);
      if (target === amount(book.held[symbol]?.size ?? '0')) return undefined;
      const more = { confidence, utility: text(utility) };
      return emit(AllocateIntent, allocation(`for/${id}`, book, symbol, price, target, 'average-cross', more));
    },
  );
}
export const portfolio: Agent = portfolioBy(['160', '20', '10']);

/** The state of the book beside each wish, and less of it when the day goes badly. */
export const risk: Agent = agent(
  'risk',
  {
    inputs: [AllocateIntent, FillEvent],
    outputs: [RiskContextState],
    order: 'all',
    memory: { book: EMPTY, most: EMPTY.cash },
    slo: { p95: 110 },
  },
  (heard, { emit, memory, remember }) => {
    if ('fill_id' in heard) {
      const book = booked(memory.book, heard);
      const now = worth(book);
      return remember({ book, most: now > amount(memory.most) ? text(now) : memory.most });
    }
    const { allocation_id: id, symbol, target_size: target, current_size: current, exposure_deltas: exposures } = heard;
    const [most, owned] = [amount(memory.most), worth(memory.book)];
    const percent = (part: Amount, whole: Amount): Amount => divide(part * 100n, whole, CENT);
    const gross = exposures.reduce((sum, { after }) => sum + amount(after), 0n);
    // One day at 99 %: 2.33 standard deviations of a day of 1 %.
    const atRisk = floorTo((gross * 233n) / 10_000n, CENT);
    const drawdown = percent(most - owned, most);
    const wish = amount(target) - amount(current);
    const isBad = drawdown >= amount('1') && wish > 0n;
    const given = isBad ? floorTo(wish / 2n, instrumentOf(symbol).lot) : wish;
    return emit(RiskContextState, {
      context_id: `risk/${id}`,
      portfolio_var: text(percent(atRisk, owned)),
      daily_drawdown_pct: text(drawdown),
      treasury_utilisation: text(least(amount('1'), divide(gross, owned, CENT))),
      volatility: '0.01',
      risk_level: isBad ? 'HIGH' : gross * 2n > owned ? 'MEDIUM' : 'LOW',
      trims: [{ allocation_id: id, symbol, before: text(wish), after: text(given), reason_code: isBad ? 'bad-day' : 'as-asked' }],
    });
  },
);
