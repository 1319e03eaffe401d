/**
 * A provider's usage limit, through the commands that a user types, with a program that ends as
 * Claude Code does.
 */
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import { unwrap } from '../../../src/platform/problem.ts';
import { statusText } from '../../../src/surfaces/cli/run/status-text.ts';
import { frame } from '../../../src/surfaces/cli/run/progress.ts';
import { readRun } from '../../../src/surfaces/shared/reading.ts';
import { styleFor } from '../../../src/surfaces/shared/terminal.ts';
import { startApi } from '../../surfaces/http/fixture.ts';
import { skein, runInProcess } from './process.ts';
import { fleetOf, git, repository } from './repositories.ts';

const FLAGS = ['--check', 'true', '--no-sandbox', '--agent', 'claude', '--max-attempts', '1'];
const TIMEOUT = { timeout: 240_000 };

/**
 * The account `limited` is refused while the file `reset` exists. The program edits a file first.
 */
function setUp(name: string, resetsAt: number, files = {}) {
  const top = repository(name, { notes: '', ...files });
  const bin = join(dirname(top), 'bin');
  mkdirSync(bin);
  writeFileSync(join(bin, 'reset'), String(resetsAt));
  const script = `#!/bin/sh
case "$*" in --version|--help) echo '2.1.358 (Claude Code)'; exit 0;; esac
echo "$ANTHROPIC_API_KEY" >> ${bin}/calls
echo '{"type":"system","subtype":"init","session_id":"11111111-1111-4111-8111-111111111111"}'
if [ "$ANTHROPIC_API_KEY" = limited ] && [ -f ${bin}/reset ]; then
  echo started >> notes
  echo '{"type":"rate_limit_event","rate_limit_info":{"status":"rejected","resetsAt":'$(cat ${bin}/reset)'}}'
  echo '{"type":"result","subtype":"success","is_error":true,"api_error_status":429,"result":"Limit hit","total_cost_usd":0.02}'
  exit 1
fi
echo finished >> notes
echo '{"type":"result","subtype":"success","is_error":false,"result":"Done.","total_cost_usd":0.01}'`;
  writeFileSync(join(bin, 'claude'), script, { mode: 0o755 });
  return {
    top,
    as: (account: string, ...args: string[]) =>
      skein(top, args, { PATH: `${bin}:${process.env.PATH}`, ANTHROPIC_API_KEY: account }),
    calls: () => readFileSync(join(bin, 'calls'), 'utf8').trim().split('\n'),
    lift: () => rmSync(join(bin, 'reset')),
    typed: async (...args: string[]) => JSON.parse((await runInProcess(top, args)).stdout),
  };
}

const inHours = (hours: number) => Math.floor(Date.now() / 1000) + hours * 3600;
const isPause = ({ type }: { type: string }) => type === 'usage-limit';

it(
  "a provider's usage limit is shown and persists across crashes and runs until the account changes",
  TIMEOUT,
  async () => {
    const resetsAt = inHours(5);
    const { top, as, calls, typed } = setUp('usage-limit', resetsAt);
    const pause = {
      agent: 'claude',
      until: new Date(resetsAt * 1000).toISOString(),
      isResetKnown: true,
    };
    const first = as('limited', 'run', '-m', 'Write notes', ...FLAGS);
    expect(await first.event(isPause)).toMatchObject({ ...pause, message: 'Limit hit' });
    await first.event(
      ({ state, detail = '' }) => state === 'ready' && detail.includes('usage limit'),
    );
    expect((await typed('status', '1')).summary).toMatchObject({
      phase: 'working',
      usageLimits: [pause],
    });
    const text = `claude is paused until ${pause.until.slice(0, 19).replace('T', ' ')} UTC, when its usage limit resets`;
    const status = unwrap(await readRun(await fleetOf(top), '1', { now: Date.now, versions: {} }));
    const style = styleFor({ isTTY: true, columns: 100, colors: 1 }, {}, 'linux');
    expect(statusText(status, Date.now(), style).join('\n')).toContain(text);
    expect(frame(status.reading.view, Date.now(), style).join('\n')).toContain(text);
    expect(frame(status.reading.view, resetsAt * 1000, style).join('\n')).not.toContain(text);
    const api = await startApi({ cwd: top });
    const { body } = await api.get('/runs/1');
    await api.close();
    expect(body.alerts).toEqual([text]);
    first.kill('SIGKILL');
    await first.ended;

    const resumed = as('limited', 'resume', '1');
    expect(await resumed.event(isPause)).toMatchObject(pause);
    resumed.kill('SIGINT');
    expect((await resumed.ended).document).toMatchObject({
      phase: 'stopped',
      usageLimits: [pause],
    });

    const { code, document } = await as(
      'limited',
      'run',
      '-m',
      'Something else',
      ...FLAGS,
      '--max-minutes',
      '60',
    ).ended;
    expect(code).toBe(3);
    expect(document.reason).toBe('quota');
    expect(calls()).toEqual(['limited']);
    expect(document.exit.why).toContain(text);

    const finished = await as('other', 'resume', '1').ended;
    expect(finished.code).toBe(0);
    expect(finished.document.cost.spent).toBe(30_000);
    expect(finished.document.usageLimits).toBeUndefined();
    expect(git(top, 'show', 'skein/1:notes')).toBe('started\nfinished');
    expect(await typed('verify', '1')).toMatchObject({ findings: [] });
    expect((await runInProcess(top, ['replay', '1'])).code).toBe(0);
    expect(await typed('backup', join(dirname(top), 'backup'))).toMatchObject({ left: [] });
  },
);

it("a run continues by itself once the provider's usage limit has reset", TIMEOUT, async () => {
  const { as, lift } = setUp('usage-limit-reset', inHours(0));
  const run = as('limited', 'run', '-m', 'Write notes', ...FLAGS);
  await run.event(isPause);
  lift();
  expect((await run.ended).document).toMatchObject({ landed: 1, exit: { code: 0 } });
});

it(
  'a halt ends the wait for a usage limit to reset, and `waitForUsageLimit: false` stops the run without waiting',
  TIMEOUT,
  async () => {
    const { top, as, typed } = setUp('usage-limit-stop', inHours(5), {
      'skein.yaml': 'waitForUsageLimit: false\n',
    });
    const { code, document } = await as('limited', 'run', '-m', 'Write notes', ...FLAGS).ended;
    expect(code).toBe(3);
    expect(document.exit.why).toEqual(
      expect.stringContaining('agent claude has reached its usage limit: Limit hit'),
    );

    git(top, 'rm', '-q', 'skein.yaml');
    git(top, 'commit', '-qm', 'Wait');
    const waiting = as('limited', 'run', '-m', 'Write notes', ...FLAGS);
    await waiting.event(isPause);
    await typed('halt');
    expect((await waiting.ended).code).toBe(3);
  },
);
