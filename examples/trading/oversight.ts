/** The end of the chain: takes back what became too much, sees that every fill was approved, and reports. */
import { appendFileSync } from 'node:fs';
import { agent, type Agent, trading } from 'skein';
import { CoverEvent, OutcomeEvent } from './contracts.ts';
import { amount, type Amount, divide, text, times } from './decimal.ts';
import { instrumentOf } from './market.ts';
import { allocation, booked, EMPTY, worth } from './strategy.ts';

const { AlertEvent, AllocateIntent, FillEvent, SnapshotEvent } = trading;
const CENT = amount('0.0001');
const SHARE_MAX = amount('25'); // percent of the desk in one instrument
const NO_PROFITS: readonly string[] = [];
const SNAPSHOT_EVERY = 10; // fills
const KNOWN_MAX = 500; // orders whose approval is remembered
const APPROVAL_MS = 10_000; // later than its fill no approval comes

export const hedger: Agent = agent(
  'hedger',
  { inputs: [FillEvent], outputs: [CoverEvent, AllocateIntent], order: 'all', memory: EMPTY, slo: { p95: 180 } },
  (fill, { emit, memory, remember }) => {
    const book = booked(memory, fill);
    remember(book);
    const { symbol, price, fill_id: id, order_id } = fill;
    const size = amount(book.held[symbol]!.size);
    const exposure = times(size, amount(price));
    const share = divide(exposure * 100n, worth(book), CENT);
    const reduces = share > SHARE_MAX && fill.side === 'BUY';
    emit(CoverEvent, { cover_id: `cover/${id}`, order_id, symbol, exposure: text(exposure), share_pct: text(share), reduces });
    if (!reduces) return;
    const target = divide((worth(book) * SHARE_MAX) / amount('100'), amount(price), instrumentOf(symbol).lot);
    emit(AllocateIntent, allocation(`for/cover/${id}`, book, symbol, price, target, 'too-much-of-one'));
  },
);

interface Seen {
  /** Orders that policy let through. */
  readonly approved: readonly string[];
  /** Fills of others, and since when their approval is waited for: it may come later, when something here had to be tried again. */
  readonly unexplained: Readonly<Record<string, number>>;
}
const NOTHING_SEEN: Seen = { approved: [], unexplained: {} };

/** `archive`: a file that somebody else keeps. Nothing is said before it is written there. */
export function compliance(archive: string): Agent {
  return agent(
    'compliance',
    { inputs: [OutcomeEvent, CoverEvent], outputs: [AlertEvent], order: 'all', memory: NOTHING_SEEN, maxAttempts: 3 },
    (heard, { emit, memory, remember, now }) => {
      appendFileSync(archive, `${JSON.stringify(heard)}\n`);
      const { order_id: id, symbol } = heard;
      const isApproval = 'by' in heard && heard.by === 'policy' && heard.verdict !== 'denied';
      const approved = isApproval ? [...memory.approved, id].slice(-KNOWN_MAX) : memory.approved;
      const fills = 'cover_id' in heard ? { [id]: now, ...memory.unexplained } : memory.unexplained;
      const open = Object.entries(fills).filter(([order]) => !approved.includes(order));
      const late = open.filter(([, since]) => now - since > APPROVAL_MS);
      remember({ approved, unexplained: Object.fromEntries(open.filter((one) => !late.includes(one))) });
      const alert = (rule: string, severity: trading.Alert['severity'], order: string, description: string): void =>
        emit(AlertEvent, { alert_id: `${rule}/${order}`, order_id: order, symbol, severity, rule_id: rule, description });
      for (const [order] of late)
        alert('fill-without-approval', 'CRITICAL', order, `${order} was filled without a known approval`);
      if ('cover_id' in heard) {
        if (heard.reduces)
          alert('share-of-one', 'INFO', id, `${heard.share_pct} % of the desk is in ${symbol}: reducing the position`);
        return;
      }
      const { by, verdict, asked, given, reason } = heard;
      if (verdict === 'approved') return;
      alert(`${by}-${verdict}`, verdict === 'denied' ? 'WARN' : 'INFO', id, `requested ${asked}, granted ${given}: ${reason}`);
    },
  );
}

/** Every few fills: what the day has brought, how far it was below its best, and how steady it was. */
export const reporter: Agent = agent(
  'reporter',
  {
    inputs: [FillEvent, AlertEvent],
    outputs: [SnapshotEvent],
    order: 'all',
    memory: { book: EMPTY, most: EMPTY.cash, profits: NO_PROFITS, fills: 0 },
    slo: { p95: 120 },
  },
  (heard, { emit, memory, remember, message }) => {
    if ('alert_id' in heard) return undefined; // they go outside as they are
    const book = booked(memory.book, heard);
    const [owned, most] = [worth(book), amount(memory.most)];
    const fills = memory.fills + 1;
    const isDue = fills % SNAPSHOT_EVERY === 0;
    const profit = owned - amount(EMPTY.cash);
    const profits = isDue ? [...memory.profits, text(profit)].slice(-100) : memory.profits;
    remember({ book, most: text(owned > most ? owned : most), profits, fills });
    if (!isDue) return undefined;
    const exposure = owned - amount(book.cash);
    return emit(SnapshotEvent, {
      snapshot_id: `after/${fills}`,
      generated_at: message.time,
      metrics: {
        pnl: text(profit),
        drawdown_pct: text(most > owned ? divide((most - owned) * 100n, most, CENT) : 0n),
        sharpe: sharpe(profits),
        exposure: text(exposure),
      },
      audience: [{ role: 'desk', channel: 'terminal' }],
      pii_scope: 'NONE',
    });
  },
);

/** Mean over deviation of what each stretch brought; no rate, not for a year. */
function sharpe(profits: readonly string[]): string {
  const steps = profits.map((one, at) => amount(one) - amount(profits[at - 1] ?? '0'));
  const count = BigInt(steps.length);
  const mean = steps.reduce((sum, one) => sum + one, 0n) / count;
  const spread = root(steps.reduce((sum, one) => sum + (one - mean) ** 2n, 0n) / count);
  return spread === 0n ? '0' : text(divide(mean, spread, CENT));
}

/** Whole part of a square root, by Newton. */
function root(value: Amount): Amount {
  if (value < 2n) return value;
  let [guess, next] = [value, (value + 1n) / 2n];
  while (next < guess) [guess, next] = [next, (next + value / next) / 2n];
  return guess;
}
