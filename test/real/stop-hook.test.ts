/** The Stop hook of docs/guides/check.md with the real Claude Code, against the scripted model. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { blocksOf } from '../manual/examples.ts';
import { hasClaude, type IsolatedMachine, isolatedMachine, NOBODY } from './isolated-machine.ts';
import type { Step } from './scripted-model.ts';

const HOOK = Object.fromEntries(
  blocksOf('docs/guides/check.md#as-a-claude-code-stop-hook').map(({ file, text }) => [file, text]),
);
const FILES = { ...HOOK, 'state.txt': 'good\n', 'skein.yaml': 'checks: [grep good state.txt]\n' };
const [BREAK, REPAIR, DONE] = [
  { run: 'echo bad > state.txt' },
  { run: 'echo good again > state.txt' },
  { say: 'Done.' },
];

/**
 * Plays one step per request, and returns for each request whether it included a report of
 * `skein check`.
 */
async function turn(files: Record<string, string>, steps: readonly Step[]) {
  await using machine = await isolatedMachine({ uid: NOBODY, files });
  const { reports, hookExits } = await play(machine, steps);
  return { reports, hookExits, state: readFileSync(join(machine.repository, 'state.txt'), 'utf8') };
}

async function play(machine: IsolatedMachine, steps: readonly Step[], ...flags: string[]) {
  const { model } = machine;
  const first = model.requests.length;
  model.script = () => steps[model.requests.length - first - 1] ?? DONE;
  const output = ['--verbose', '--output-format', 'stream-json', '--include-hook-events'];
  const { code, stdout, stderr } = await machine.run([
    'claude',
    '-p',
    'Do the work',
    '--allowedTools',
    'Bash',
    ...output,
    ...flags,
  ]);
  expect(code, stdout + stderr).toBe(0);
  const reports = model.requests
    .slice(first)
    .map(({ body }) => JSON.stringify(body.messages).includes('skein check: '));
  const events = stdout
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
  const hookExits = events.flatMap((event) =>
    event.subtype === 'hook_response' ? [event.exit_code] : [],
  );
  const shown = JSON.stringify(
    events.filter(({ type, subtype }) => type === 'system' && !subtype.startsWith('hook_')),
  );
  return { reports, hookExits, shown };
}

describe.skipIf(!hasClaude)(
  'the Stop hook of the guide (needs root and Claude Code)',
  { timeout: 300_000 },
  () => {
    it('sends a rejected change back with the report', async () => {
      expect(await turn(FILES, [BREAK, DONE, REPAIR, DONE])).toEqual({
        reports: [false, false, true, true],
        hookExits: [2, 0],
        state: 'good again\n',
      });
    });

    it('sends a change back to Claude Code only once, even if it stays rejected', async () => {
      expect(await turn(FILES, [BREAK])).toEqual({
        reports: [false, false, true],
        hookExits: [2, 0],
        state: 'bad\n',
      });
    });

    it('lets Claude Code stop after a change that passes', async () => {
      expect(await turn(FILES, [REPAIR])).toMatchObject({
        reports: [false, false],
        hookExits: [0],
      });
    });

    it('shows a requested edit of a test to the user, and runs no test in a later turn', async () => {
      const test = `const { price } = require('./price.js');
require('node:fs').appendFileSync(process.env.HOME + '/runs', 'run\\n');
require('node:test')('price', () => require('node:assert').equal(price, 500));\n`;
      const files = {
        ...HOOK,
        'price.js': 'exports.price = 500;\n',
        'price.test.js': test,
        'package.json': '{"scripts":{"test":"node --test"}}',
      };
      // Without the sandbox, the test can count its runs.
      files['.claude/skein-check.sh'] = HOOK['.claude/skein-check.sh'].replace(
        'skein check',
        'skein check --no-sandbox',
      );
      await using machine = await isolatedMachine({ uid: NOBODY, files });
      const runs = () => readFileSync(join(machine.home, 'runs'), 'utf8');
      const edited = await play(machine, [{ run: 'sed -i s/500/600/ price.js price.test.js' }]);
      expect(edited).toEqual({
        reports: [false, false],
        hookExits: [0],
        shown: expect.stringContaining('edited-test'),
      });
      const before = runs();
      expect(await play(machine, [], '--continue')).toMatchObject({
        reports: [false],
        hookExits: [0],
      });
      expect(runs()).toBe(before);
      const broken = await play(machine, [{ run: 'sed -i s/600/700/ price.js' }], '--continue');
      expect(broken).toMatchObject({ reports: [false, false, true], hookExits: [2, 0] });
    });

    it('lets Claude Code stop if nothing can be checked', async () => {
      expect(await turn({ ...FILES, 'skein.yaml': 'checks: 7\n' }, [BREAK])).toMatchObject({
        reports: [false, false],
        hookExits: [1],
      });
    });
  },
);
