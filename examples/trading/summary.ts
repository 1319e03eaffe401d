/**
 * The result of a backtest as a JSON document and as text, with the checks that decide the exit
 * code.
 */
import { isDeepStrictEqual } from 'node:util';
import { type Account, OPENING_ACCOUNT } from './account.ts';
import type { Backtest } from './backtest.ts';
import { toDecimal } from './decimal.ts';
import { isHedge, underlying } from './hedge.ts';
import type { Prices } from './prices.ts';
import type { Analysis, Curve } from './report/analysis.ts';
import { formatNumber, formatPercent, performanceTable, verdict } from './report/figures.ts';
import { drawdownsOf } from './statistics.ts';

export type Summary = ReturnType<typeof summarize>;

export function summarize(
  prices: Prices,
  backtest: Backtest,
  analysis: Analysis,
  run: { seed: string; report: string },
) {
  const { valuations, executions, venueLog, replay, cautious } = backtest;
  const last = valuations.at(-1)!;
  const books = valued(last, prices);
  const venue = valued(backtest.account, prices);
  const count = (status: string): number =>
    executions.filter((execution) => execution.status === status).length;
  const placed = venueLog
    .filter(({ report }) => report !== null)
    .map(({ order }) => order.clientOrderId);
  const gated = new Set(executions.map(({ orderId }) => orderId));
  return {
    schema: 'skein.trading-day.v1',
    ...run,
    prices: {
      source: prices.source,
      symbols: prices.symbols,
      sessions: valuations.length,
      notes: prices.notes,
    },
    strategy: figuresOf(analysis.strategy, analysis),
    buy_and_hold: figuresOf(analysis.buyAndHold, analysis),
    slippage: analysis.slippage,
    books,
    venue,
    equal: isDeepStrictEqual(books, venue),
    fills: analysis.slippage.all.fills,
    hedge_fills: executions.filter(({ symbol, status }) => isHedge(symbol) && status !== 'rejected')
      .length,
    reconciliations: backtest.status.agents.find(({ name }) => name === 'housekeeping')!.done,
    kelly_changes: valuations
      .filter(({ kelly }, index) => index > 0 && kelly !== valuations[index - 1]!.kelly)
      .map(({ date, kelly }) => ({ date, kelly })),
    statements: backtest.statements,
    orders: {
      trimmed: valuations.reduce((sum, { trimmed }) => sum + trimmed, 0),
      denied: backtest.denied ? 1 : 0,
      rejected: count('rejected'),
      expired: count('partial'),
      /** Orders at the venue that did not pass the policy and the execution agent. */
      unapproved: placed.filter((id) => !gated.has(id)).length,
      repeated: venueLog.length - placed.length,
      doubled: placed.length - new Set(placed).size,
    },
    dead_letters: backtest.deadLetters,
    halt: backtest.halt,
    flow: backtest.status.whole,
    agents: backtest.status.agents,
    replay: {
      messages: replay.messages,
      before: replay.before,
      after: replay.after,
      missing: replay.missing,
    },
    changed_portfolio: {
      messages: cautious.messages,
      differing: cautious.differing,
      first: cautious.first,
    },
    last_snapshot: {
      pnl: books.profit,
      drawdown_pct: toDecimal(-100 * drawdownsOf(analysis.strategy.equity).at(-1)!, 4),
      sharpe: toDecimal(analysis.strategy.performance.sharpe ?? 0, 4),
      exposure: toDecimal(last.equity - Number(last.cash), 2),
    },
  };
}

export function checksOf({
  equal,
  orders,
  halt,
  dead_letters: letters,
  replay,
}: Summary): readonly (readonly [string, boolean])[] {
  return [
    ["the desk's books equal the venue's account", equal],
    [`no order was doubled, although ${orders.repeated} were sent again`, orders.doubled === 0],
    ['no order got past the policy', orders.unapproved === 0 && orders.denied === 1],
    [
      'the halt held until both officers lifted it',
      halt.orders_at_the_venue + halt.messages_handled === 0 &&
        !halt.one_role_was_enough &&
        halt.over,
    ],
    ['no dead letter is left', letters.left === 0],
    [
      `a replay of ${formatNumber(replay.messages, 0)} messages made the same decisions`,
      replay.before === replay.after && replay.missing === 0,
    ],
  ];
}

export function formatSummary(summary: Summary, analysis: Analysis): string {
  const { fills, meanBps } = summary.slippage.all;
  const { p95, slo } = summary.flow;
  return [
    ...performanceTable(analysis).map(
      ([name = '', ...cells]) => name.padEnd(18) + cells.map((cell) => cell.padStart(15)).join(''),
    ),
    '',
    `${fills} fills, ${summary.hedge_fills} of them hedges, with a mean slippage of ${formatNumber(meanBps, 1)} basis points.`,
    `Changes of the Kelly fraction by the optimizer: ${summary.kelly_changes.length}.`,
    `Months in which housekeeping found the books correct: ${summary.reconciliations}.`,
    `A more risk-averse portfolio would have decided differently in ${summary.changed_portfolio.differing} sessions.`,
    `From price to valuation, with prices sent in batches: p95 ${formatNumber(p95, 0)} ms, against an SLO of ${formatNumber(slo, 0)} ms.`,
    '',
    ...checksOf(summary).map(([claim, holds]) => `${holds ? 'ok    ' : 'FAILED'}  ${claim}`),
    '',
    verdict(analysis),
    `Total return: ${formatPercent(summary.strategy.totalReturn)}, against ${formatPercent(summary.buy_and_hold.totalReturn)} for buy and hold.`,
  ].join('\n');
}

function figuresOf({ performance, monteCarlo }: Curve, { dates }: Analysis) {
  const { bands, ...simulated } = monteCarlo;
  const peak = dates[performance.peak];
  const trough = dates[performance.trough];
  return {
    ...performance,
    peak,
    trough,
    monteCarlo: { ...simulated, growthInOneYear: bands.at(-1) },
  };
}

/** The account at each symbol's last close. */
function valued({ cash, positions }: Account, { sessions }: Prices) {
  const closes = new Map(
    sessions.flatMap(({ bars }) => bars.map(({ symbol, close }) => [symbol, close])),
  );
  for (const { symbol } of positions) closes.set(symbol, closes.get(underlying(symbol))!);
  const held = Array.from(closes, ([symbol, close]) => {
    const size = positions.find((position) => position.symbol === symbol)?.size ?? '0';
    return [symbol, { size, price: String(close) }] as const;
  });
  const equity = held.reduce(
    (sum, [, { size, price }]) => sum + Number(size) * Number(price),
    Number(cash),
  );
  return {
    cash,
    held: Object.fromEntries(held),
    profit: toDecimal(equity - Number(OPENING_ACCOUNT.cash), 2),
  };
}
