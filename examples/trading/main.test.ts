import { existsSync, readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import {
  documentOf,
  jsonLines,
  projectOfExample,
  up,
} from '../../test/features/fleet/running-fleets.ts';
import { hasKafka, startKafka } from '../../test/fixtures/kafka.ts';
import { blockOf, blocksOf, withWaitingApproval } from '../../test/manual/examples.ts';
import { SOAK } from '../../test/seeds.ts';
import { loadPrices } from './prices.ts';

const page = blocksOf('examples/trading/README.md');
const commands = (containing) => blockOf(page, { containing }).text.split('\n');
const { sessions } = loadPrices({ from: '2009-03-09', to: '2009-08-31' });
const CHANGED_FROM = '2009-07-16';
const SYMBOL = '<b>S&P</b>';
const csv = (scale) =>
  [
    'Date,Symbol,Open,Close',
    ...sessions.map(({ date, bars: [{ open, close }] }) => [
      date,
      SYMBOL,
      open * scale(date),
      close * scale(date),
    ]),
  ].join('\n');

/** A copy of the example, as a user makes it, without the sample prices. */
function copy() {
  const project = projectOfExample('trading');
  symlinkSync(
    fileURLToPath(new URL('../../node_modules/csv-parse', import.meta.url)),
    join(project.directory, '../node_modules/csv-parse'),
  );
  project.write({
    'prices.csv': csv(() => 1),
    'changed.csv': csv((date) => (date < CHANGED_FROM ? 1 : 0.8)),
  });
  return project;
}

let project, whole, narration;
const placed = (out) =>
  jsonLines(project.read(`${out}/venue.jsonl`)).filter(({ report }) => report !== null);
beforeAll(async () => {
  project = copy();
  const { code, stdout, stderr } = await project.run(
    "node main.ts 'a windy day' --prices prices.csv --out whole",
  );
  if (code !== 0) throw new Error(stdout + stderr);
  whole = JSON.parse(stdout);
  narration = stderr;
}, 180_000);

it('prints its result without warnings, also when piped', () => {
  expect(narration.trim().split('\n').at(-1)).toBe(`Open the report: ${whole.report}`);
  expect(narration).toContain(`Total return: ${(100 * whole.strategy.totalReturn).toFixed(2)}%`);
  expect(narration).not.toContain('SkeinWarning');
});

it('reconciles with the venue after a denial, an approval, a dead letter and a halt', async () => {
  expect(whole.books).toEqual(whole.venue);
  expect(whole).toMatchObject({
    schema: 'skein.trading-day.v1',
    seed: 'a windy day',
    orders: { denied: 1, unapproved: 0, doubled: 0 },
    dead_letters: { retried: 1, left: 0 },
    halt: { orders_at_the_venue: 0, one_role_was_enough: false, over: true },
    replay: { after: whole.replay.before, missing: 0 },
    changed_portfolio: { first: { agent: 'portfolio' } },
  });
  expect(whole.fills).toBeGreaterThan(2);
  const { impact } = await documentOf(project, 'skein postmortem --home whole/.skein');
  expect(impact).toMatchObject({
    denial: { count: 1 },
    approval: { count: 1 },
    halt: { count: 1 },
  });
});

it('runs all twelve agents, hedges at the venue, and reconciles and reports each month', () => {
  expect(whole.agents.filter(({ done }) => done > 0)).toHaveLength(12);
  expect(whole.reconciliations).toBe(6);
  const hedges = placed('whole').filter(
    ({ order, report }) => order.symbol === `${SYMBOL}:hedge` && report.size !== '0',
  );
  expect(hedges).toHaveLength(whole.hedge_fills);
  expect([...new Set(hedges.map(({ order }) => order.side))]).toEqual(['SELL', 'BUY']);
  expect(whole.statements.map(({ month }) => month)).toEqual([
    '2009-03',
    '2009-04',
    '2009-05',
    '2009-06',
    '2009-07',
  ]);
  expect(whole.statements.at(-1).opening).toBe(whole.statements.at(-2).closing);
  expect(JSON.stringify(whole.statements)).toContain('short sales are to cover');
});

it('writes a self-contained report that escapes ticker symbols', () => {
  const report = project.read('whole/report.html');
  expect(report.match(/<svg/g)).toHaveLength(3);
  expect(report).toContain(
    `<td>${whole.strategy.sharpe.toFixed(3)}</td><td>${whole.buy_and_hold.sharpe.toFixed(3)}</td>`,
  );
  expect(report).not.toMatch(/<script|<link|https?:|NaN|<b>S&P/);
});

it('does not look ahead: other prices from one day on change no order that was decided before it', async () => {
  await documentOf(project, "node main.ts 'a windy day' --prices changed.csv --out changed");
  const decided = (out) =>
    placed(out).flatMap(({ order }) =>
      order.clientOrderId < CHANGED_FROM ? [{ ...order, bar: null }] : [],
    );
  expect(decided('changed')).toEqual(decided('whole'));
  expect(decided('whole').length).toBeGreaterThan(1);
  expect(placed('changed')).not.toEqual(placed('whole'));
  for (const { date, decidedOn } of jsonLines(project.read('whole/archive.jsonl'))) {
    expect(date > decidedOn).toBe(true);
  }
}, 180_000);

it('continues after kill -9, and places exactly the same orders', async () => {
  const command = "exec node main.ts 'a windy day' --prices prices.csv --out killed";
  const running = project.start(command);
  const log = join(project.directory, 'killed/venue.jsonl');
  await vi.waitUntil(() => existsSync(log) && readFileSync(log, 'utf8') !== '', {
    timeout: 120_000,
    interval: 1,
  });
  await running.stop('SIGKILL');
  expect((await documentOf(project, command)).books).toEqual(whole.books);
  expect(placed('killed')).toEqual(placed('whole'));
}, 180_000);

it.each([
  ['', 4, 'run `npm install vega-datasets`'],
  ['--prices prices.csv --out whole', 2, 'holds a backtest with other prices or another seed'],
  ['prices.csv', 2, 'Pass it as --prices prices.csv'],
])('says in one line what is wrong with `node main.ts %s`', async (args, code, message) => {
  const result = await project.run(`node main.ts ${args}`);
  expect(result.code).toEqual(code);
  expect(result.stderr.trim().split('\n')).toEqual([expect.stringContaining(message)]);
});

it('runs under skein up, where the first order waits for approval', async () => {
  const own = copy();
  const [flag, send, approve] = commands('skein approve');
  const desk = await up(own);
  await documentOf(own, flag);
  expect(await own.run(send)).toMatchObject({ code: 0 });
  await desk.waitFor(/"event":"approval"/);
  expect(existsSync(join(own.directory, 'venue.jsonl'))).toBe(false);
  await documentOf(own, withWaitingApproval(approve));
  await desk.waitFor(/"event":"output".*desk\.event\.execution/);
  await desk.stop();
  expect(JSON.stringify(await documentOf(own, 'skein postmortem desk'))).toContain(
    'set the flag selloff-exit to false',
  );
  expect(jsonLines(own.read('venue.jsonl'))[0].order).toMatchObject({
    symbol: SYMBOL,
    side: 'BUY',
  });
}, 180_000);

if (SOAK) {
  describe.skipIf(!hasKafka)('with Kafka', () => {
    it('the trading desk places the same first order with prices from a topic as from a file, despite an invalid record', async () => {
      const kafka = await startKafka();
      onTestFinished(() => kafka.stop());
      await kafka.createTopic('prices');
      const own = copy();
      const records = jsonLines(
        (await own.run('node main.ts --sessions --prices prices.csv')).stdout,
      );
      // One at a time, which keeps them in one partition.
      for (const { data } of [{ data: 'no session' }, ...records]) {
        await kafka.produce('prices', [JSON.stringify(data)]);
      }
      const desk = own.start('exec skein up', { env: { DESK_KAFKA: kafka.brokers.join(',') } });
      await desk.waitFor(/"event":"approval"/);
      await documentOf(own, 'skein approve --all --yes');
      await desk.waitFor(/"event":"output".*desk\.event\.execution/);
      await desk.stop();
      const { clientOrderId, size, bar } = placed('whole')[0].order;
      expect(jsonLines(own.read('venue.jsonl'))[0].order).toMatchObject({
        clientOrderId,
        size,
        bar,
      });
    }, 180_000);
  });
}
