/** A reproduction's list of requirements, its correction, and the label after a rebase. */
import { writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { detectSandbox } from '../../../../src/runtime/embedded/index.ts';
import { runCli } from '../../fleet/places.ts';
import { skeinInProcess } from '../process.ts';
import { git } from '../repositories.ts';
import {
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

const LIST = manifest({
  command: 'node --test blank.test.js parse.test.js',
  requirements: [
    { text: 'an empty field is 0', tests: ['empty'] },
    { text: 'so are spaces', tests: ['spaces'] },
    { text: 'digits stay', tests: ['digits'] },
    { text: 'so do numbers', tests: ['a number'] },
    { text: 'the README says so', untestable: 'it is prose' },
  ],
});
const statuses = ({ evidence }) => evidence.reproduction.requirements.map(({ status }) => status);
const runWith = (top, author, fixer, ...args) =>
  run(top, '--agent', fixer.command, '--reproduce', author.command, ...args);

describe('the requirements of a task', () => {
  it('are each reported as tested by the reproduction or left to the reviewer, with the count in the label', async () => {
    const top = project();
    const { task } = await runWith(
      top,
      scripted(top, 'author', REPRODUCTION + LIST),
      scripted(top, 'fixer', FIX),
    );
    expect(task.completion).toBe('confirmed');
    expect(statuses(task)).toEqual(['shown', 'shown', 'left', 'left', 'left']);
    expect(task.evidence.reproduction.notRunByChecks).toBeUndefined();
    const { out } = await runCli(['runs', 'show', '1'], true, { cwd: top });
    expect(out).toContain('confirmed; 2 of 5 requirements tested');
    expect(out).toContain('left to the reviewer: the README says so (it is prose)');
    expect(git(top, 'log', '-1', 'skein/1')).toContain(
      'Skein-Requirements: 3 of 5 requirements left to the reviewer',
    );
  });

  it.each([
    ['none of them is shown', ['digits'], 'shows none of the requirements'],
    ['a listed test never ran', ['empty', 'tabs'], 'lists for "tabs" did not run'],
  ])('do not confirm a change if %s', async (_, tests, why) => {
    const top = project();
    const author = scripted(
      top,
      'author',
      REPRODUCTION + manifest({ requirements: tests.map((text) => ({ text, tests: [text] })) }),
    );
    const { task } = await runWith(
      top,
      author,
      scripted(top, 'fixer', FIX),
      '--require=confirmed',
      '--evidence=off',
    );
    expect(task.evidence.label).toBe('verified');
    expect(task.needsReview).toEqual([
      { kind: 'weak-evidence', detail: expect.stringContaining(why) },
    ]);
  });

  it('hold a change that misses one, and name the missed requirement', async () => {
    const top = project();
    const fixer = scripted(top, 'fixer', INCOMPLETE_FIX);
    const { task } = await runWith(top, scripted(top, 'author', REPRODUCTION + LIST), fixer);
    expect(task.state).toBe('held');
    expect(statuses(task).slice(0, 2)).toEqual(['shown', 'failing']);
    expect(task.needsReview).toEqual([
      { kind: 'reproduction', detail: expect.stringContaining('not met: "so are spaces"') },
    ]);
    expect(fixer.prompts()[1]).toContain('Requirements that are not met: "so are spaces"');
  });

  it('may need no reproduction, as in a refactoring, and the change then lands as verified', async () => {
    const top = project();
    const author = scripted(top, 'author', manifest({ nothing: 'it is a refactoring' }));
    const { task, outcomes } = await runWith(top, author, scripted(top, 'fixer', FIX + OWN_TEST));
    expect(outcomes).toEqual(['nothing', 'landed']);
    expect(task.evidence).toMatchObject({
      label: 'verified',
      verifiedByAuthor: true,
      reproduction: { detail: 'there is nothing to reproduce: it is a refactoring' },
    });
  });
});

describe('a mistaken reproduction', () => {
  const edit = (script) => `sed -i.old "${script}" blank.test.js; rm blank.test.js.old`;
  const misspelt = REPRODUCTION.replace("assert.equal(parse('7')", "assert.equals(parse('7')");
  const mistaken = testOf('blank.test.js', ['empty', '', 0], ['digits', '7', 8]);

  it('is corrected by its author, who sees the failure and not the change', async () => {
    const top = project();
    const author = scripted(
      top,
      'author',
      misspelt,
      `grep -q trim parse.js && exit 9\n${edit('s/equals/equal/')}`,
    );
    const { task, outcomes } = await runWith(
      top,
      author,
      scripted(top, 'fixer', FIX),
      '--max-attempts=1',
    );
    expect(outcomes).toEqual(['reproduced', 'landed', 'reproduced']);
    expect(task.completion).toBe('confirmed');
    expect(author.prompts()[1]).toContain('assert.equals is not a function');
    expect(author.prompts()[1]).not.toContain('trim');
    expect(task.evidence.reproduction.correction).toEqual({
      diff: "blank.test.js\n- assert.equals(parse('7'), 7);\n+ assert.equal(parse('7'), 7);",
      concerns: [],
    });
    expect(git(top, 'show', 'skein/1:blank.test.js')).not.toContain('equals');
    expect((await skeinInProcess(top, ['verify'])).code).toBe(0);
  });

  it.for(['with', 'without'])(
    'keeps the git objects of the change from its author, %s a sandbox',
    async (mode, { skip }) => {
      const top = project();
      const others = mode === 'with' ? [`git -C ${top}`] : [];
      const search = ['git', ...others].map(
        (command) => `${command} cat-file --batch-all-objects --batch | grep -aq 'trim()'`,
      );
      const correction = `{ ${search.join(' || ')}; } && exit 9\ngit diff --exit-code HEAD -- parse.js && ${edit('s/equals/equal/')}`;
      const author = `sh:if test -f blank.test.js; then\n${correction}\nelse\n${misspelt}fi`;
      const sandbox = mode === 'with' ? [] : ['--no-sandbox'];
      const args = [
        'run',
        '-m',
        TASK,
        '--agent',
        `sh:${FIX}`,
        '--reproduce',
        author,
        '--max-attempts=1',
        ...sandbox,
      ];
      if (mode === 'with' && (await detectSandbox()).mode !== 'full') {
        skip('the full sandbox is not available');
      }
      const { document } = await skeinInProcess(top, args);
      expect(document.tasks[0].completion).toBe('confirmed');
    },
  );

  it.each([
    ['changes an expected value', edit('s/, 8)/, 7)/'), 'the value 8'],
    ['drops a test', testOf('blank.test.js', ['empty', '', 0]), 'drops the test digits'],
    [
      'no longer fails at the base',
      testOf('blank.test.js', ['digits', '7', 7]),
      'still failing: digits',
    ],
  ])('holds the change if the correction %s', async (_, correction, why) => {
    const top = project();
    const author = scripted(top, 'author', mistaken, correction);
    const { task } = await runWith(top, author, scripted(top, 'fixer', FIX), '--max-attempts=1');
    expect(task.needsReview).toEqual([
      { kind: 'reproduction', detail: expect.stringContaining(why) },
    ]);
    expect((await skeinInProcess(top, ['approve', task.id])).code).toBe(0);
    expect(git(top, 'log', '-1', 'skein/1')).not.toContain('Skein-Completion: confirmed');
  });
});

it('runs the reproduction and the candidates at the same time', async () => {
  const top = project();
  const started = join(dirname(top), 'started');
  const meet = `echo >> ${started}; until [ $(wc -l < ${started}) -ge 3 ]; do sleep 0.1; done\n`;
  const author = scripted(top, 'author', meet + REPRODUCTION);
  const second = scripted(top, 'second', meet + FIX);
  const flags = [
    '--agent',
    second.command,
    '--candidates=2',
    '--evidence=quick',
    '--max-agents',
    '3',
  ];
  const { task, outcomes } = await runWith(
    top,
    author,
    scripted(top, 'first', meet + INCOMPLETE_FIX),
    ...flags,
  );
  expect(outcomes).toEqual(['reproduced', 'outscored', 'landed']);
  expect(task.completion).toBe('confirmed (best of 2)');
  expect((await skeinInProcess(top, ['verify'])).code).toBe(0);
});

it('does not confirm a change that screening holds, unless its kind is allowed', async () => {
  const labels = [];
  for (const flags of [[], ['--allow=ci']]) {
    const top = project();
    const fixer = scripted(top, 'fixer', FIX + write('.gitlab-ci.yml', 'test: {}\n'));
    labels.push(
      (await runWith(top, scripted(top, 'author', REPRODUCTION), fixer, ...flags)).task.evidence
        .label,
    );
  }
  expect(labels).toEqual(['verified', 'confirmed']);
});

describe('a label after a rebase in skein land', () => {
  const usesZero = "import { zero } from './zero.js';\n";
  const fix = write(
    'parse.js',
    `${usesZero}export const parse = (text) => (text.trim() === '' ? zero : Number(text));\n`,
  );

  it.each([
    { check: 'node --test', zero: '0 * 1', completion: 'confirmed' },
    { check: 'node --test parse.test.js', zero: '0 * 1', completion: 'confirmed' },
    {
      check: 'node --test parse.test.js',
      zero: '1',
      completion: 'no regression; completion not verified',
    },
  ])(
    'is $completion with the check $check, if the user has meanwhile changed a constant of the fix to $zero',
    async ({ check, zero, completion }) => {
      const top = project({ 'zero.js': 'export const zero = 0;\n' });
      await runWith(
        top,
        scripted(top, 'author', REPRODUCTION + LIST),
        scripted(top, 'fixer', fix),
        '--check',
        check,
      );
      writeFileSync(join(top, 'zero.js'), `export const zero = ${zero};\n`);
      git(top, 'commit', '-qam', 'Change zero');
      expect((await skeinInProcess(top, ['land', '1'])).document).toMatchObject({ how: 'rebase' });
      const message = git(top, 'log', '-1', '--format=%B');
      expect(message.split('\n')).toContain(`Skein-Completion: ${completion}`);
      expect(message.includes(`Skein-Rechecked: ${git(top, 'rev-parse', 'HEAD^{tree}')}`)).toBe(
        completion === 'confirmed',
      );
    },
  );
});
