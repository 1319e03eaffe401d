/**
 * A trading day in fast motion: ten agents from market data to the report, a venue on loopback, limits that are policy, and a halt in the
 * middle. At the end the books of the desk are compared with what the venue says, to the last digit. No model, no key, no network.
 * One JSON document where it is piped. The first argument is the seed of the day.
 */
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdirSync, readFileSync, renameSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { marketdata, openFlow, replayFlow, type FlowOutput, trading } from 'skein';
import { guardKey } from './approval.ts';
import { amount, type Amount, text } from './decimal.ts';
import { INSTRUMENTS, prices } from './market.ts';
import { must, openOffice } from './office.ts';
import { ask, execution, order, policyGuard, type VenueAccess } from './orders.ts';
import { compliance, hedger, reporter } from './oversight.ts';
import { Screen } from './screen.ts';
import { allocation, type Book, booked, EMPTY, marketData, portfolio, portfolioBy, risk, signal, worth } from './strategy.ts';

const { AlertEvent, AllocateIntent, FillEvent, SnapshotEvent } = trading;
const seed = process.argv[2] ?? 'a quiet day';
const MINUTES = 240; // a tick for each and instrument
const OPENS = Date.UTC(2026, 0, 5, 8);
const [NOON, ASKED_AT, AFTER] = [120, 80, 132]; // the halt, the wishes, the resume

const screen = new Screen();
screen.chapter(
  'The desk opens',
  `two reviewers sign its limits, two operators are registered, and ten agents and a venue start; seed "${seed}"`,
);
const office = await openOffice();
const archive = join(office.top, 'archive'); // compliance writes there
mkdirSync(archive);
const venueLog = join(office.top, 'venue.log');
const venue = await openVenue(venueLog);
const key = guardKey();
let books: Book = EMPTY;
const heard: { fills: number; alerts: trading.Alert[]; last: trading.Snapshot | null } = { fills: 0, alerts: [], last: null };

const flow = await openFlow({
  name: 'desk',
  home: join(office.top, '.skein'),
  inputs: [marketdata.TickEvent, AllocateIntent],
  outputs: [FillEvent, AlertEvent, SnapshotEvent],
  slo: { p95: 655, until: FillEvent },
  agents: [
    marketData,
    signal,
    portfolio,
    risk,
    policyGuard(office.gate, key),
    order,
    execution(venue, key),
    hedger,
    compliance(join(archive, 'desk.log')),
    reporter,
  ],
  onOutput: record,
});

function record({ message: { type, data } }: FlowOutput): void {
  if (type === FillEvent.type && FillEvent.check(data)) {
    books = booked(books, data);
    heard.fills += 1;
  } else if (type === AlertEvent.type && AlertEvent.check(data)) {
    heard.alerts.push(data);
    screen.alert(data);
  } else if (SnapshotEvent.check(data)) heard.last = data;
}

// ---- the day --------------------------------------------------------------------------------------------------------

const market = INSTRUMENTS.map((instrument) => ({ instrument, next: prices(seed, instrument) }));
const now = new Map<string, Amount>();

/** One minute: the market moves, and the desk hears of it. A tick that is said twice is one tick. */
async function minute(at: number): Promise<void> {
  for (const { instrument, next } of market) now.set(instrument.symbol, next.next().value);
  const moved = new URLSearchParams([...now].map(([symbol, price]): [string, string] => [symbol, text(price)]));
  await fetch(`${venue.url}/paper/prices?${moved.toString()}`, { method: 'POST' });
  const ticks = [...now].map(([symbol, price]) => {
    const last = text(price);
    const sizes = { bid: last, ask: last, bid_size: '1', ask_size: '1', last };
    return { tick_id: `${symbol}/${at}`, symbol, venue: 'paper', ...sizes, venue_time: OPENS + at * 60_000, sequence: at };
  });
  await Promise.all([...ticks, ...(at % 10 === 0 ? ticks : [])].map((tick) => flow.send(marketdata.TickEvent, tick)));
}

async function day(from: number, to: number, keepsUp: boolean): Promise<void> {
  for (let at = from; at < to; at++) {
    // oxlint-disable-next-line no-await-in-loop -- one minute after another
    await minute(at);
    // oxlint-disable-next-line no-await-in-loop -- a bar is four minutes long, and the desk is done with it before the next
    if (keepsUp && at % 4 === 3) await flow.settled();
    if (at % 40 === 39) screen.hour(OPENS + at * 60_000, now, books);
  }
}

/** What a person at the desk wants, beside the strategy. */
async function wish(name: string, size: string): Promise<void> {
  const price = text(now.get('BTCUSDT')!);
  await flow.send(
    AllocateIntent,
    allocation(`for/${name}`, books, 'BTCUSDT', price, amount(books.held['BTCUSDT']?.size ?? '0') + amount(size), 'by-hand'),
  );
}

await day(0, ASKED_AT, true);

screen.chapter('Orders over the limit', 'policy trims an order of 4 BTC, and denies one of 40 that would exceed the risk limit');
await wish('ann', '4');
await wish('ben', '40');
await flow.settled();

screen.chapter(
  'The compliance archive is briefly unavailable',
  'the message becomes a dead letter after three attempts; the other agents continue',
);
renameSync(archive, `${archive}-moved`);
await wish('carl', '0.1');
let letters = await flow.deadLetters();
while (letters.length === 0) {
  // oxlint-disable-next-line no-await-in-loop -- it tries three times first
  await new Promise((resolve) => setTimeout(resolve, 20));
  // oxlint-disable-next-line no-await-in-loop -- the same
  letters = await flow.deadLetters();
}
renameSync(`${archive}-moved`, archive);
for (const letter of letters) await flow.retry(letter.key);
await flow.settled();
const { length: left } = await flow.deadLetters();
screen.note(`skein dlq retry   ${letters.length} dead letter retried after the archive returned; ${left} left`);

await day(ASKED_AT, NOON, true);

screen.chapter('Halt', 'in the middle of the day, with orders in flight');
const seen = statSync(venueLog).size;
const wishes = Promise.all(['cleo', 'dora', 'emil', 'finn', 'gwen'].map((name) => wish(name, '0.3')));
const patience = Date.now() + 3_000;
// oxlint-disable-next-line no-await-in-loop -- until the first of them is at the venue
while (statSync(venueLog).size === seen && Date.now() < patience) await new Promise(setImmediate);
const halted = must(await office.fleet.halt({ scope: 'global', level: 'HALTED', reason: 'emergency stop', key: null }));
const stoppedAt = Date.now();
await wishes;
screen.note(`skein halt   ${halted.id} acknowledged in ${halted.acknowledgedMs} ms; the market stays open`);
await day(NOON, AFTER, false);
const waiting = (await flow.status()).open;
const once = must(await office.fleet.resumeHalt(halted.id, 'all clear', office.keys.risk));
const goesOnAt = Date.now();
const twice = must(await office.fleet.resumeHalt(halted.id, 'all clear', office.keys.compliance));
const log = readFileSync(venueLog, 'utf8')
  .trim()
  .split('\n')
  .map((line) => JSON.parse(line) as { at: number });
const duringHalt = log.filter(({ at }) => at > stoppedAt && at < goesOnAt).length;
screen.note(`${waiting} messages waited; the venue's log has ${duringHalt} orders during the halt`);
screen.note(
  `skein resume ${halted.id}   risk: ${once.over ? 'resumed' : 'still halted'}; risk and compliance: ${twice.over ? 'resumed' : 'still halted'}`,
);
await flow.settled();
const cut = await flow.deadLetters();
for (const letter of cut) await flow.retry(letter.key);
await flow.settled();
screen.note(`${cut.length} gated messages became dead letters instead of resuming; an operator retried them`);

await day(AFTER, MINUTES, true);

// ---- the evening ----------------------------------------------------------------------------------------------------

const patiently = AbortSignal.timeout(5_000);
const account = await ask<{ balances: readonly { asset: string; free: string }[] }>(
  venue,
  'GET',
  '/api/v3/account',
  {},
  patiently,
);
const quotes = await ask<readonly { symbol: string; price: string }[]>(venue, 'GET', '/api/v3/ticker/price', {}, patiently);
const free = (asset: string): Amount => amount(account.balances.find((one) => one.asset === asset)?.free ?? '0');
const quote = (symbol: string): string => text(amount(quotes.find((one) => one.symbol === symbol)!.price));
const theirs: Book = {
  cash: text(free('USDT')),
  held: Object.fromEntries(INSTRUMENTS.map(({ symbol, base }) => [symbol, { size: text(free(base)), price: quote(symbol) }])),
};
const ours: Book = {
  cash: books.cash,
  held: Object.fromEntries(
    INSTRUMENTS.map(({ symbol }) => [symbol, { size: books.held[symbol]?.size ?? '0', price: quote(symbol) }]),
  ),
};
const profit = (book: Book): string => text(worth(book) - amount(EMPTY.cash));
const isEqual = JSON.stringify(ours) === JSON.stringify(theirs);
const status = await flow.status();
const outcomes = (rule: string): number => heard.alerts.filter(({ rule_id: id }) => id === rule).length;
// Execution would ask the venue again, and compliance write to its archive: they stay out of it.
const thinking = [marketData, signal, portfolio, risk, policyGuard(office.gate, key), order, hedger, reporter];
const place = { home: join(office.top, '.skein'), name: 'desk' };
const again = await replayFlow({ ...place, agents: thinking });
const careful = await replayFlow({ ...place, agents: [portfolioBy(['160', '60', '10'])] });
const report = {
  schema: 'skein.trading-day.v1',
  seed,
  books: { ...ours, profit: profit(ours) },
  venue: { ...theirs, profit: profit(theirs) },
  equal: isEqual,
  fills: heard.fills,
  orders: {
    trimmed: outcomes('policy-trimmed'),
    denied: outcomes('policy-denied'),
    rejected: outcomes('venue-rejected'),
    expired: outcomes('venue-expired'),
    unapproved: outcomes('fill-without-approval'),
  },
  dead_letters: { retried: letters.length + cut.length, left: (await flow.deadLetters()).length },
  halt: {
    acknowledged_ms: halted.acknowledgedMs,
    orders_at_the_venue: duringHalt,
    one_role_was_enough: once.over,
    over: twice.over,
  },
  flow: status.whole,
  agents: status.agents,
  replay: { messages: again.messages, before: again.before, after: again.after, missing: again.missing },
  changed_portfolio: { messages: careful.messages, differing: careful.differing, first: careful.first },
  last_snapshot: heard.last?.metrics ?? null,
};
await flow.close();
venue.close();
rmSync(office.top, { recursive: true, force: true });
screen.end(report);
const isSame = again.before === again.after && again.missing === 0;
const isSound =
  isSame &&
  isEqual &&
  duringHalt === 0 &&
  twice.over &&
  !once.over &&
  report.dead_letters.left === 0 &&
  report.orders.unapproved === 0;
process.exitCode = isSound ? 0 : 1;

/** A process of its own, which ends with this one. */
async function openVenue(path: string): Promise<VenueAccess & { close(): void }> {
  const secret = randomBytes(16).toString('hex');
  const program = new URL('./venue.ts', import.meta.url).pathname;
  const child = spawn(process.execPath, ['--conditions=skein-source', program, seed, secret, path], {
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  const [url] = (await child.stdout[Symbol.asyncIterator]().next()).value.toString().split('\n') as [string];
  return { url, secret, close: () => void child.kill() };
}
export type Report = typeof report;
