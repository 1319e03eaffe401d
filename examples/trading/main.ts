/**
 * Backtests the trading desk on real prices and writes a report. It needs no model, API key or
 * network. See `--help`.
 */
import { createHash } from 'node:crypto';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { connectFleet, SkeinError } from 'skein/fleet';
import { runBacktest } from './backtest.ts';
import { Session } from './contracts.ts';
import { InputError } from './input-error.ts';
import { HELP, type Options, parseOptions } from './options.ts';
import { loadPrices, type Prices } from './prices.ts';
import { analyze } from './report/analysis.ts';
import { renderReport } from './report/page.ts';
import { checksOf, formatSummary, summarize } from './summary.ts';

try {
  const options = parseOptions(process.argv.slice(2));
  if (options.action === 'help') {
    console.log(HELP);
  } else {
    const prices = loadPrices(options.prices);
    for (const note of prices.notes) console.error(`note: ${note}`);
    if (options.action === 'backtest') await backtest(prices, options);
    else if (options.action === 'send') await sendToRunningDesk(prices);
    else for (const data of prices.sessions) console.log(JSON.stringify({ type: 'session', data }));
  }
} catch (error) {
  if (
    !(
      error instanceof InputError ||
      error instanceof SkeinError ||
      (error instanceof Error && 'syscall' in error)
    )
  ) {
    throw error;
  }
  console.error(`error: ${error.message}`);
  process.exitCode = error instanceof InputError ? error.exitCode : 1;
}

async function backtest(prices: Prices, { out, seed, json, quiet }: Options): Promise<void> {
  const { sessions, symbols } = prices;
  const directory = claimDirectory(
    out,
    createHash('sha256').update(JSON.stringify({ seed, sessions })).digest('hex'),
  );
  const print = json ? console.error : console.log;
  const say = (line: string): void => void (quiet || print(line));
  say(
    `Trading ${symbols.join(', ')} over ${sessions.length} sessions, from ${sessions[0]?.date} to ${sessions.at(-1)?.date}, in ${directory}`,
  );
  say('Watch a rogue order, an archive outage, lost responses and the kill switch hit the desk.');
  say(
    "Notice that no order is doubled, and that the books still equal the venue's account to the cent.\n",
  );
  const result = await runBacktest(sessions, { directory, seed, say });
  if (result.valuations.length !== sessions.length) {
    throw new InputError(
      `the desk valued ${result.valuations.length} of ${sessions.length} sessions. See skein dlq --home ${directory}/.skein`,
    );
  }
  const analysis = analyze(prices, result, seed);
  const report = join(directory, 'report.html');
  writeFileSync(report, renderReport(prices, analysis, seed));
  const summary = summarize(prices, result, analysis, { seed, report });
  // Wait for the write, so that the text follows the document when both go to one pipe.
  if (json) {
    await new Promise((written) =>
      process.stdout.write(`${JSON.stringify(summary, null, 2)}\n`, written),
    );
  }
  say(`\n${formatSummary(summary, analysis)}`);
  say(
    `\nPost-mortem:     npm run skein -- postmortem --home ${join(directory, '.skein')}\nOpen the report: ${report}`,
  );
  process.exitCode = checksOf(summary).every(([, holds]) => holds) ? 0 : 1;
}

async function sendToRunningDesk({ sessions }: Prices): Promise<void> {
  const desk = await connectFleet({ name: 'desk' });
  for (const session of sessions) await desk.send(Session, session, session.date);
  console.log(
    `Sent ${sessions.length} sessions. The desk ignores those that are not newer than its last.`,
  );
}

/**
 * A directory holds one backtest, so that a second start continues it and cannot mix it with
 * another.
 */
function claimDirectory(out: string | undefined, id: string): string {
  const directory =
    out === undefined ? mkdtempSync(join(tmpdir(), 'skein-trading-')) : resolve(out);
  const marker = join(directory, 'backtest.id');
  mkdirSync(directory, { recursive: true });
  if (readdirSync(directory).length === 0) writeFileSync(marker, id);
  if (!existsSync(marker)) {
    throw new InputError(`${directory} is not empty. Pass a new directory to --out`);
  }
  if (readFileSync(marker, 'utf8') !== id) {
    throw new InputError(
      `${directory} holds a backtest with other prices or another seed. Pass a new directory to --out`,
    );
  }
  return directory;
}
