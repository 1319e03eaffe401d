/**
 * Running attempts under one cost limit. A stand-in for Claude Code bills each answer, of 1 USD, in
 * a file outside Skein.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { clone } from './elsewhere.ts';
import { skeinInProcess } from './process.ts';
import { git, repository } from './repositories.ts';

/**
 * Writes one line for each answer, and continues from the lines that it finds. The first agent
 * waits for the others.
 */
const claude = (bill, together) => `#!${process.execPath}
const fs = require('node:fs');
if (!process.argv.includes('-p')) process.exit(0);
const [, file, wanted] = /Fill (\\w+) with (\\d+)/.exec(process.argv.at(-1) + fs.readFileSync(process.env.SKEIN_TASK_FILE));
const budget = Number(process.argv[process.argv.indexOf('--max-budget-usd') + 1]);
const say = (event) => console.log(JSON.stringify({ session_id: file, ...event }));
const size = (path) => fs.statSync(path, { throwIfNoEntry: false })?.size ?? 0;
let usd = 0;
fs.appendFileSync('${bill}.started', 'x');
function answer() {
  if (size('${bill}.started') < ${together}) return setTimeout(answer, 50);
  fs.appendFileSync('${bill}', 'x');
  fs.appendFileSync(file, 'x\\n');
  const isDone = size(file) / 2 >= Number(wanted);
  const content = [isDone ? { type: 'text', text: 'Done.' } : { type: 'tool_use', name: 'Write', input: { line: 'x'.repeat(size(file)) } }];
  const usage = { input_tokens: 150000, output_tokens: 10000 };
  say({ type: 'assistant', message: { id: 'm' + ++usd, model: 'claude-opus-4-5', content, usage } });
  if (!isDone && usd < budget) return setTimeout(answer, 400);
  say({ type: 'result', subtype: isDone ? 'success' : 'error_max_budget_usd', is_error: !isDone, total_cost_usd: usd });
  process.exitCode = isDone ? 0 : 1;
}
answer();
`;

function project(name, lines: Record<string, number>) {
  const top = repository(name, { 'skein.yaml': 'checks: ["true"]\nevidence: off\n' });
  const bill = join(dirname(top), 'bill');
  writeFileSync(join(dirname(top), 'claude'), claude(bill, Object.keys(lines).length), {
    mode: 0o755,
  });
  const typed = (...args) =>
    skeinInProcess(top, args, { PATH: `${dirname(top)}:${process.env.PATH}` });
  const tasks = Object.entries(lines).flatMap(([file, count]) => [
    '-m',
    `Fill ${file} with ${count} lines (id: ${file})`,
  ]);
  return {
    top,
    typed,
    run: (...flags) =>
      typed('run', ...tasks, '--agent', 'claude', '--no-sandbox', '--max-attempts', '1', ...flags),
    billed: () => readFileSync(bill).length,
  };
}

describe('the cost limit', { timeout: 180_000 }, () => {
  it('of a run is shared, so one task can spend what another does not need', async () => {
    const { run } = project('uneven', { a: 7, b: 2 });
    expect(await run('--max-agents', '2', '--max-cost', '10')).toMatchObject({
      code: 0,
      document: { landed: 2 },
    });
  });

  it.each([
    ['by default', 20, { a: 14, b: 14 }, () => ['--max-agents', '2']],
    ['when the program stops itself', 3, { a: 5 }, () => ['--max-cost', '3']],
    [
      'on another machine',
      6,
      { a: 6, b: 6 },
      (top) => ['--max-cost', '6', '--max-agents', '1', '--on', clone(top).machine],
    ],
  ])(
    'stops running attempts %s, and a resume pays for nothing twice',
    async (_, limit, lines, flags) => {
      const { top, run, typed, billed } = project(`stopped-at-${limit}`, lines);
      const counts = Object.values(lines);
      const stopped = await run(...flags(top));
      expect(stopped).toMatchObject({
        code: 3,
        document: { landed: 0, cost: { spent: billed() * 1e6 } },
      });
      expect(billed()).toBeGreaterThanOrEqual(limit);
      expect(billed()).toBeLessThanOrEqual(limit + counts.length);

      expect(await typed('resume', '--max-cost', '40', '--yes')).toMatchObject({
        code: 0,
        document: { landed: counts.length },
      });
      expect(billed()).toBe(counts.reduce((total, count) => total + count));
      expect(git(top, 'show', 'skein/1:a').split('\n')).toHaveLength(lines.a);
    },
  );

  it('of one agent stops its running attempts together', async () => {
    const { run, billed } = project('agent-limit', { a: 9, b: 9 });
    expect(await run('--max-agents', '2', '--limit', 'claude.cost=4')).toMatchObject({ code: 3 });
    expect(billed()).toBeLessThanOrEqual(6);
  });
});
