/**
 * An agent's `prices` and `state` in skein.yaml, and the label on an estimated cost, through the
 * commands that a user types.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { costText } from '../../../src/surfaces/shared/summary-text.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { skein } from './process.ts';
import { repository } from './repositories.ts';

it("the cost of a Claude attempt that reports no result is computed from the user's prices, and marked as an estimate", async ({
  annotate,
}) => {
  await annotate('a whole run in a process of its own');
  const home = temporaryDirectory('estimate-home');
  const answer = {
    type: 'assistant',
    message: { id: 'm', model: 'claude-opus-5-6', usage: { input_tokens: 10_000 } },
  };
  writeFileSync(
    join(home, 'claude'),
    `#!/bin/sh\necho kept > ~/.mine/file\necho '${JSON.stringify(answer)}'\nexit 137\n`,
    {
      mode: 0o755,
    },
  );
  const settings =
    'prices: { opus: { input: 7, output: 1 } }\nagents: { mine: { preset: claude, state: [~/.mine] } }\n';
  const top = repository('estimate', { 'skein.yaml': settings });
  const args = ['run', '-m', 'Write', '--agent', 'mine', '--check', 'true', '--max-attempts', '1'];
  const { document } = await skein(top, args, { HOME: home, PATH: `${home}:${process.env.PATH}` })
    .ended;
  const { cost, used, tasks } = document;
  const estimate = { cost: 70_000, isEstimate: true };
  expect(used).toMatchObject([estimate]);
  expect(tasks[0].attempts).toMatchObject([estimate]);
  expect(costText(cost)).toBe('$0.07 (estimated)');
  expect(readFileSync(join(home, '.mine/file'), 'utf8')).toBe('kept\n');
  expect((await skein(top, ['verify', '1']).ended).code).toBe(0);
});
