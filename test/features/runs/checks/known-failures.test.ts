/** When a failing check is excused, and what its verdict then says. */
import { describe, expect, it } from 'vitest';
import { completionText } from '../../../../src/features/runs/contracts/completion.ts';
import { scratchProject } from '../../../manual/examples.ts';
import { outcome, project } from './changes.ts';

const SUITE = {
  'a.test.mjs': `import test from 'node:test';\ntest('passes', () => {});\ntest('known', () => { throw new Error('old'); });\n`,
  'package.json': '{"scripts":{"test":"node --test","both":"node --test && node lint.mjs"}}',
};
const tap = (...lines: string[]) => ({ 'results.txt': `TAP version 13\n${lines.join('\n')}\n` });
const TEXT_CHECK = [{ name: 't', kind: 'tests', run: 'cat results.txt; exit 1' } as const];
const SOURCE_ONLY = { altersChecks: false };

describe('a test that already fails at the baseline', { timeout: 120_000 }, () => {
  it.each(['node --test', 'npm test', "test -e package.json && TZ='UTC' node --test"])(
    'is not a regression in `%s`',
    async (command) => {
      const { change } = await project(SUITE, [command]);
      const result = await change({ 'notes.txt': 'new\n' }, SOURCE_ONLY);
      expect(outcome(result)).toEqual([]);
      expect(completionText(result.verdicts, [])).toBe('no regression; completion not verified');
    },
  );

  it.each(['npm run both', 'node --test && node --test b.mjs', 'sh -ec "node --test; false"'])(
    'causes a note that the later commands of `%s` were not compared with the baseline',
    async (command) => {
      const { change } = await project(SUITE, [command]);
      const result = await change({ 'notes.txt': 'new\n' }, SOURCE_ONLY);
      expect(outcome(result)).toEqual([]);
      expect(completionText(result.verdicts, [])).toContain(
        `not compared in ${command}: any other step`,
      );
    },
  );

  it('lets a change pass, with a note, if the runner gives only text output', async () => {
    const { change } = await project(tap('ok - a', 'not ok - b'), TEXT_CHECK);
    const result = await change({ 'notes.txt': 'new\n' }, SOURCE_ONLY);
    expect(outcome(result)).toEqual([]);
    expect(result.verdicts[0].notCompared).toBe('failures that its console text does not name');
  });

  it('makes skein check, run, pr and land report the later commands that were not compared', async () => {
    const at = scratchProject({
      git: true,
      files: { ...SUITE, 'skein.yaml': 'checks: ["node --test && false"]\n' },
    });
    const gap = 'not compared in node --test && false: any other step';
    const stdout = async (command: string) => (await at.run(command)).stdout;

    const run = JSON.parse(
      await stdout(`skein run -m 'Add notes' --agent 'sh:echo new > notes.txt'`),
    );
    expect(run.tasks[0].completion).toContain(gap);
    expect(JSON.parse(await stdout('skein check skein/1')).notes[0]).toContain(gap);
    expect(await stdout('skein pr 1')).toContain('not compared: any other step');

    at.write({ 'other.txt': 'moved\n' });
    at.commit();
    expect(await stdout('skein land 1')).toContain(gap);
    expect(await stdout('git log -1')).toContain(`Skein-Completion: ${gap}`);
  });
});

describe('a failing check with no passing test', { timeout: 120_000 }, () => {
  const HOLD = expect.stringContaining('unusable-check t reports no passing test');

  it('holds the change if a test passed on the base', async () => {
    const { change } = await project(tap('ok - a', 'not ok - b'), TEXT_CHECK);
    expect(outcome(await change(tap('not ok - b'), SOURCE_ONLY))).toContainEqual(HOLD);
  });

  it('holds the change if no test ran on the base', async () => {
    const { change } = await project(tap(), TEXT_CHECK);
    expect(outcome(await change(tap('not ok - b'), SOURCE_ONLY))).toContainEqual(HOLD);
  });

  it('accepts the change if the same tests failed on the base', async () => {
    const { change } = await project(tap('not ok - b'), TEXT_CHECK);
    expect(outcome(await change({ 'notes.txt': 'new\n' }, SOURCE_ONLY))).toEqual([]);
  });
});

it(
  'reports a new error outside any test, even if a test already fails at the baseline',
  { timeout: 120_000 },
  async () => {
    const { change } = await project(SUITE, ['node --test']);
    const late = `import test from 'node:test';\ntest('starts', () => void setTimeout(() => { throw new Error('late'); }, 20));\n`;
    expect(outcome(await change({ 'b.test.mjs': late }))).toContainEqual(
      expect.stringMatching(/^finding-added .*Error: late/),
    );
  },
);

it(
  'reruns a baseline that was parsed from text output before comparing it with structured test events',
  { timeout: 120_000 },
  async () => {
    const { baseline, change, io } = await project(SUITE, ['node --test']);
    const [{ report: _report, files: _files, ...verdict }] = JSON.parse(
      String(await io.blobs.get(baseline.blob)),
    );
    const fromText = [{ ...verdict, tests: { ...verdict.tests, 'a printed line': 'pass' } }];
    const result = await change(
      { 'notes.txt': 'new\n' },
      { ...SOURCE_ONLY, baseline: await io.blobs.put(JSON.stringify(fromText)) },
    );
    expect(outcome(result)).toEqual([]);
    expect(result.verdicts[0].notCompared).toBeUndefined();
  },
);
