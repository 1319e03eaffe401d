/**
 * Prints a soak test's memory and handles over time as Markdown, and checks that the desk did the
 * same as in a backtest of the same prices. It reads the directory `soak`, which the commands in
 * the README fill, and exits with 1 if a check fails.
 */
import { existsSync, readFileSync } from 'node:fs';
import { isDeepStrictEqual } from 'node:util';
import { PaperVenue } from './paper-venue.ts';
import type { Summary } from './summary.ts';

interface SoakResult {
  readonly verdict: string;
  readonly findings: readonly { readonly detail: string }[];
  readonly inputs: Readonly<Record<'sent' | 'lost' | 'doubled', number>>;
  readonly outputs: number;
  readonly samples: readonly Readonly<
    Record<
      'seconds' | 'restarts' | 'inputs' | 'heapBytes' | 'rssBytes' | 'handles' | 'backlog',
      number
    >
  >[];
}

const ROWS = 15;

const { verdict, findings, inputs, outputs, samples }: SoakResult = JSON.parse(
  read('soak/result.json'),
);
const backtest: Summary = JSON.parse(read('soak/backtest.json'));
const requests = new PaperVenue('soak/venue.jsonl', backtest.seed).log();
const placed = requests.filter(({ report }) => report !== null);
const expected = new PaperVenue('soak/backtest/venue.jsonl', backtest.seed)
  .log()
  .filter(({ report }) => report !== null);
// Each has a snapshot.
const expectedOutputs = backtest.prices.sessions + expected.length + 2 * backtest.statements.length;
const archived = new Set(read('soak/archive.jsonl').trim().split('\n')).size;

console.log(
  '| Minute | Kills so far | Inputs | Heap and buffers | Resident memory | Handles | Backlog |\n|---|---|---|---|---|---|---|',
);
for (const [
  index,
  { seconds, restarts, inputs: sent, heapBytes, rssBytes, handles, backlog },
] of samples.entries()) {
  if ((samples.length - 1 - index) % Math.ceil(samples.length / ROWS) !== 0) continue;
  const memory = [heapBytes, rssBytes].map((bytes) => `${(bytes / 1e6).toFixed(1)} MB`);
  console.log(
    `| ${[Math.round(seconds / 60), restarts, sent, ...memory, handles, backlog].join(' | ')} |`,
  );
}

console.log('\n| Check | Measured | Result |\n|---|---|---|');
check(
  'The verdict of `skein soak`',
  [verdict, ...findings.map(({ detail }) => detail)].join('; '),
  verdict === 'passed',
);
check(
  'No message is lost or doubled',
  `${inputs.lost} lost, ${inputs.doubled} doubled`,
  inputs.lost + inputs.doubled === 0,
);
check(
  'Orders and fills equal those of the backtest',
  `${placed.length} of ${expected.length}, with ${requests.length - placed.length} repeated requests`,
  isDeepStrictEqual(placed, expected),
);
check(
  'There are as many outputs as in the backtest',
  `${outputs} of ${expectedOutputs}`,
  outputs === expectedOutputs,
);
check(
  'Every execution is archived',
  `${archived} of ${expected.length}`,
  archived === expected.length,
);

function check(claim: string, measured: string, holds: boolean): void {
  console.log(`| ${claim} | ${measured} | ${holds ? 'ok' : 'FAILED'} |`);
  if (!holds) process.exitCode = 1;
}

function read(path: string): string {
  const text = existsSync(path) ? readFileSync(path, 'utf8') : '';
  if (text !== '') return text;
  console.error(
    `error: ${path} is missing or empty. Run the commands under "Soak it" in README.md first`,
  );
  return process.exit(2);
}
