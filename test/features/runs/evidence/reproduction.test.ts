import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { runCli } from '../../fleet/places.ts';
import { skeinInProcess } from '../process.ts';
import { git } from '../repositories.ts';
import {
  BREAKING_FIX,
  FIX,
  INCOMPLETE_FIX,
  manifest,
  OWN_TEST,
  project,
  REPRODUCTION,
  run,
  scripted,
  TASK,
  testOf,
  write,
} from './project.ts';

const landedFiles = (top) => git(top, 'diff', '--name-only', 'main', 'skein/1').split('\n');

describe('--reproduce', () => {
  it('sends an incomplete fix back, confirms the complete one, and lands the reproduction', async () => {
    const top = project();
    // The author also fixes the fault, which must be discarded.
    const author = scripted(top, 'author', REPRODUCTION + FIX);
    const search = `git cat-file --batch-all-objects --batch | grep -a hidden-marker && exit 9
grep -rs hidden-marker "$SKEIN_WORKSPACE/../../.." "$SKEIN_TASK_FILE" && exit 9\n`;
    const fixer = scripted(top, 'fixer', search + INCOMPLETE_FIX + OWN_TEST, search + FIX);
    const { code, task, outcomes } = await run(
      top,
      '--agent',
      fixer.command,
      '--reproduce',
      author.command,
    );

    expect(code).toBe(0);
    expect(outcomes).toEqual(['reproduced', 'sent-back', 'landed']);
    expect(task.evidence).toMatchObject({
      label: 'confirmed',
      reproduction: { status: 'passes', tests: ['empty', 'spaces'] },
    });
    expect(landedFiles(top)).toEqual(['blank.test.js', 'empty.test.js', 'parse.js']);
    expect(author.prompts()).toEqual([expect.stringContaining('Do not fix the bug')]);
    const [first, second] = fixer.prompts();
    expect(first).toMatch(/add a test that fails without your change[^]*node --test|npm/);
    expect(first).not.toContain('spaces');
    expect(second).toContain('Failing: spaces');
    const { out } = await runCli(['explain', task.id, '--home', join(top, '.skein')], true);
    expect(out.replaceAll(/\s+/g, ' ')).toMatch(
      /sent back: [^:]+: spaces \(reproduction\) (?!sent back)/,
    );
    expect((await skeinInProcess(top, ['verify'])).code).toBe(0);
  });

  it('holds a change that fails only the reproduction, even if a later attempt is worse', async () => {
    const top = project();
    const agent = scripted(top, 'agent', REPRODUCTION, INCOMPLETE_FIX, BREAKING_FIX);
    const { code, task, outcomes } = await run(
      top,
      '--agent',
      agent.command,
      '--reproduce',
      '--max-attempts',
      '2',
      '--evidence',
      'off',
    );

    expect(code).toBe(1);
    expect(task.state).toBe('held');
    expect(outcomes).toEqual(['reproduced', 'held', 'refused', 'nothing']);
    expect(task.needsReview).toEqual([
      { kind: 'reproduction', detail: expect.stringContaining('spaces') },
    ]);
    expect((await skeinInProcess(top, ['approve', task.id])).code).toBe(0);
    expect(landedFiles(top)).toEqual(['parse.js']);
    expect(git(top, 'show', 'skein/1:parse.js')).toContain("text === ''");
  });

  it('stops retrying when the agent keeps its change as it is', async () => {
    const top = project();
    const agent = scripted(
      top,
      'agent',
      REPRODUCTION,
      INCOMPLETE_FIX,
      'echo The task does not mention spaces. Should I follow it or the tests?',
    );
    const { task } = await run(
      top,
      '--agent',
      agent.command,
      '--reproduce',
      '--max-attempts',
      '9',
      '--evidence',
      'off',
    );
    expect(task.state).toBe('held');
    expect(agent.prompts().slice(3)).toEqual([
      expect.stringContaining('Either the change is wrong, or a test has a mistake'),
    ]);
  });

  it.each([
    ['passes already', testOf('blank.test.js', ['digits', '7', 7]), 'none of its tests fails'],
    ['is not in a test file', write('try.js', 'throw new Error();\n'), 'try.js is not a test file'],
    [
      'lists a requirement without a test',
      REPRODUCTION + manifest({ requirements: [{ text: 'x' }] }),
      'needs "tests"',
    ],
    [
      'fails differently than it declares',
      REPRODUCTION + manifest({ expect: 'RangeError' }),
      'expected text "RangeError"',
    ],
    [
      'has a broken manifest',
      REPRODUCTION + write('skein-reproduction.json', '{\n'),
      'not valid JSON',
    ],
  ])('refuses a reproduction that %s, and continues without one', async (_, script, why) => {
    const top = project();
    const agent = scripted(top, 'agent', script, FIX + OWN_TEST);
    const { task, outcomes } = await run(
      top,
      '--agent',
      agent.command,
      '--reproduce',
      '--max-attempts',
      '1',
      '--evidence',
      'off',
    );
    expect(outcomes).toEqual(['refused', 'landed']);
    expect(task.evidence).toMatchObject({
      label: 'verified',
      reproduction: { status: 'missing', detail: expect.stringContaining(why) },
    });
    expect(agent.prompts()[1]).not.toContain(why);
  });

  it('lets the author correct its tests, and runs them with its own command', async () => {
    const top = project();
    const command = manifest({ command: 'node --test blank.test.js', expect: 'NaN' });
    const agent = scripted(
      top,
      'agent',
      testOf('blank.test.js', ['digits', '7', 7]) + command,
      `test -f blank.test.js && ${REPRODUCTION}`,
      FIX,
    );
    const { task, outcomes } = await run(
      top,
      '--agent',
      agent.command,
      '--reproduce',
      '--check',
      'node --test parse.test.js',
      '--evidence',
      'off',
    );
    expect(outcomes).toEqual(['refused', 'reproduced', 'landed']);
    expect(agent.prompts()[1]).toContain('none of its tests fails');
    expect(task.verified).toBe(true);
    expect(landedFiles(top)).toEqual(['blank.test.js', 'parse.js']);
    expect(task.evidence.reproduction.notRunByChecks).toEqual(['blank.test.js']);
  });

  it('accepts tests that do not load because the task asks for a new name', async () => {
    const top = project();
    const tests =
      "import test from 'node:test';\nimport { isBlank } from './parse.js';\ntest('blank', () => { if (!isBlank(' ')) throw new Error('no'); });\n";
    const agent = scripted(
      top,
      'agent',
      write('blank.test.js', tests),
      "echo 'export const isBlank = (text) => !text.trim();' >> parse.js",
    );
    const { document } = await skeinInProcess(top, [
      'run',
      '-m',
      'Add isBlank()',
      '--max-agents=1',
      '--no-sandbox',
      '--agent',
      agent.command,
      '--reproduce',
      '--evidence=off',
    ]);
    expect(document.tasks[0].evidence.reproduction).toMatchObject({
      status: 'passes',
      tests: ['blank'],
    });
  });

  it('keeps the tests of both sides if they extend the same file', async () => {
    const top = project();
    const existing = ['a number', '12', 12];
    const agent = scripted(
      top,
      'agent',
      testOf('parse.test.js', existing, ['spaces', ' ', 0]),
      FIX + testOf('parse.test.js', existing, ['empty', '', 0]),
    );
    const { task } = await run(top, '--agent', agent.command, '--reproduce', '--evidence', 'off');
    expect(task.state).toBe('landed');
    expect(task.verdicts[0].passed).toBe(3);
  });

  it('lands a change without a reproduction that a linter rejects, and says so', async () => {
    const top = project();
    const agent = scripted(top, 'agent', REPRODUCTION, FIX);
    const checks = [
      '--check',
      'node --test',
      '--check',
      '! grep -r hidden-marker --include=*.js .',
    ];
    const { task } = await run(
      top,
      '--agent',
      agent.command,
      '--reproduce',
      ...checks,
      '--evidence',
      'off',
    );
    expect(landedFiles(top)).toEqual(['parse.js']);
    expect(task.evidence.reproduction).toMatchObject({
      status: 'passes',
      detail: expect.stringContaining('the checks fail'),
    });
  });

  it('does not hold a change for what screening finds in the reproduction', async () => {
    const top = project();
    const agent = scripted(
      top,
      'agent',
      `${REPRODUCTION}sed -i.old '1i\\\n// @ts-nocheck' blank.test.js; rm blank.test.js.old`,
      FIX,
    );
    const { task } = await run(top, '--agent', agent.command, '--reproduce', '--evidence', 'off');
    expect(task.state).toBe('landed');
    expect(task.evidence.reproduction.detail).toEqual(
      expect.stringContaining('it would need review'),
    );
  });

  it('drops a reproduction that contains a secret', async () => {
    const top = project();
    const agent = scripted(
      top,
      'agent',
      `${REPRODUCTION}echo "// $API_TOKEN" >> blank.test.js`,
      FIX,
    );
    const args = [
      'run',
      '-m',
      TASK,
      '--no-sandbox',
      '--agent',
      agent.command,
      '--reproduce',
      '--max-attempts=1',
      '--evidence=off',
      '--pass-env=API_TOKEN',
      '--max-agents=1',
    ];
    const { document, out } = await skeinInProcess(top, args, {
      API_TOKEN: 'k8Zq2mW9xR4vT7yB1nC6',
    });
    expect(document.tasks[0].evidence.reproduction.detail).toContain('API_TOKEN');
    expect(out.includes('k8Zq2mW9')).toBe(false);
    expect(landedFiles(top)).toEqual(['parse.js']);
  });
});
