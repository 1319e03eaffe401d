/** A person's reply amends the task: its reproduction and its claims follow. */
import { writeFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { skeinInProcess } from '../process.ts';
import { git } from '../repositories.ts';
import {
  BREAKING_FIX,
  FIX,
  INCOMPLETE_FIX,
  project,
  REPRODUCTION,
  scripted,
  TASK,
  testOf,
} from './project.ts';

const SLOW = { timeout: 180_000 };
const ASK = 'echo What should it return?';
const minusOne = (fix) => fix.replace('return 0;', 'return -1; // from-the-change');
const REVISED = testOf('blank.test.js', ['empty is -1', '', -1], ['spaces are -1', '  ', -1]);
const SEARCH =
  'git cat-file --batch-all-objects --batch | grep -a "from-the-change\\|text.trim" && exit 9\n';

async function started(fixes, tests, { flags = [], claims = '**' } = {}) {
  const top = project();
  const fixer = scripted(top, 'fixer', ...fixes);
  const author = scripted(top, 'author', ...tests);
  const command = async (...args) => (await skeinInProcess(top, args)).document.tasks?.at(-1);
  const reproduce = tests.length === 0 ? [] : ['--reproduce', author.command];
  const options = [
    '--agent',
    fixer.command,
    '--no-sandbox',
    '--max-agents=1',
    '--evidence=off',
    ...reproduce,
    ...flags,
  ];
  const task = await command('run', '-m', `${TASK} (id: blank, claims: ${claims})`, ...options);
  const reply = (text = 'Use minus one') => command('reply', 'blank', '-m', text);
  return {
    top,
    task,
    fixer,
    author,
    command,
    reply,
    committed: (path) => git(top, 'show', `skein/1:${path}`),
  };
}
const outcomes = ({ attempts }) =>
  attempts.toSorted((a, b) => a.fence - b.fence).map(({ outcome }) => outcome);
const CONFIRMED = { state: 'landed', evidence: { label: 'confirmed' } };

describe("a reproduction that was written before a user's reply to the task", SLOW, () => {
  it.each([
    ['needs-input', ASK, []],
    ['open', BREAKING_FIX, []],
    ['held', INCOMPLETE_FIX, ['true']],
    ['landed', FIX, []],
  ])(
    'is revised by its author, who does not see the fix, if the task was %s',
    async (state, first, correction) => {
      const tests = [REPRODUCTION, ...correction, SEARCH + REVISED];
      const { task, reply, author, committed } = await started([first, minusOne(FIX)], tests, {
        flags: ['--max-attempts=1'],
      });
      expect(task.state).toBe(state);

      const replied = await reply();
      expect(replied).toMatchObject(CONFIRMED);
      expect(replied.evidence.reproduction.correction).toBeUndefined();
      expect(replied.attempts.filter(({ revision }) => revision)).toHaveLength(1);
      expect(author.prompts().at(-1)).toMatch(/Revise the tests[^]*Use minus one/);
      expect(author.prompts().at(-1)).not.toContain('-1');
      expect(committed('blank.test.js')).toContain('spaces are -1');
    },
  );

  it("is revised from a rejection's comment", async () => {
    const { command, author } = await started(
      [`${FIX}touch .npmrc`, `${minusOne(FIX)}rm .npmrc`],
      [REPRODUCTION, REVISED],
    );
    await command('reject', 'blank', '-m', 'Use minus one');
    expect(await command('resume')).toMatchObject(CONFIRMED);
    expect(author.prompts()[1]).toContain('Use minus one');
  });

  it('must fail on the base once revised, and then sends an incomplete change back', async () => {
    const passing = testOf('blank.test.js', ['digits', '7', 7]);
    const { reply, fixer, author } = await started(
      [ASK, minusOne(INCOMPLETE_FIX), minusOne(FIX)],
      [REPRODUCTION, passing, REVISED],
    );
    expect(outcomes(await reply())).toEqual([
      'reproduced',
      'asked',
      'sent-back',
      'refused',
      'reproduced',
      'landed',
    ]);
    expect(author.prompts()[2]).toContain('none of its tests fails');
    expect(fixer.prompts()[2]).toContain('Failing: spaces are -1\n');
  });

  it('still judges the change if its author keeps it', async () => {
    const { reply } = await started([ASK, INCOMPLETE_FIX, FIX], [REPRODUCTION]);
    expect(outcomes(await reply('Zero'))).toEqual([
      'reproduced',
      'asked',
      'sent-back',
      'nothing',
      'landed',
    ]);
  });

  it("overrides a follow-up's edit of its test file once revised, even if renamed, and judges later follow-ups", async () => {
    const own = testOf('blank.test.js', ['own test', '3', 3]);
    const edit = "sed -i.old 's/, 0)/, -1)/' blank-2.test.js; rm *.old";
    const { reply, committed, author } = await started(
      [FIX + own, minusOne(FIX) + edit, 'echo Hi > README.md'],
      [REPRODUCTION, REVISED],
    );
    expect(await reply()).toMatchObject(CONFIRMED);
    expect(committed('blank.test.js')).toContain('own test');
    expect(committed('blank-2.test.js')).toContain('spaces are -1');
    expect(await reply('Add a README')).toMatchObject(CONFIRMED);
    expect(author.prompts()).toHaveLength(2);
  });

  it('is not reported as a removed test when the follow-up is merged with another change', async () => {
    // While the author works, someone else commits to the same file on the run's branch.
    const meanwhile = `(cd "$(cat "$0.top")" && git clone -q -b skein/1 . ../other && cd ../other && echo Theirs > NOTES.md &&
git add -A && git -c user.name=T -c user.email=t@example.com commit -qm Notes && git push -q origin skein/1)\n`;
    const fixes = [FIX, `${minusOne(FIX)}echo Ours > NOTES.md`];
    const { top, author, reply, committed } = await started(fixes, [
      REPRODUCTION,
      meanwhile + REVISED,
    ]);
    writeFileSync(`${author.command}.top`, top);
    expect(await reply()).toMatchObject(CONFIRMED);
    expect(committed('NOTES.md')).toBe('Theirs\nOurs');
  });

  it('does not permit edits to other tests', async () => {
    const hexadecimal =
      minusOne(FIX).replace('10', '16') + testOf('parse.test.js', ['a number', '12', 18]);
    const { reply } = await started([FIX, hexadecimal], [REPRODUCTION, REVISED]);
    expect((await reply()).needsReview).toEqual([
      { kind: 'edited-test', detail: expect.stringContaining('a number') },
    ]);
  });
});

describe('the author of a reproduction who asked a question instead of writing it', SLOW, () => {
  const AUTHOR_ASKS = 'echo Is a blank field zero or minus one?';

  it.each([
    ['needs-input', ASK],
    ['landed', FIX],
  ])(
    'writes it after the answer, without seeing the fix, if the task was %s',
    async (state, first) => {
      const { task, reply, author, committed } = await started(
        [first, minusOne(FIX)],
        [AUTHOR_ASKS, SEARCH + REVISED],
      );
      expect(task.state).toBe(state);
      if (state === 'landed') {
        expect(task.evidence.reproduction.detail).toContain('zero or minus one?');
      }

      expect(await reply()).toMatchObject(CONFIRMED);
      expect(author.prompts()).toHaveLength(2);
      expect(author.prompts()[1]).toMatch(
        /^Write a reproduction[^]*zero or minus one\?[^]*Use minus one/,
      );
      expect(committed('blank.test.js')).toContain('spaces are -1');
    },
  );

  it('runs once for each reply if it keeps asking', async () => {
    const { reply } = await started([ASK, FIX], [AUTHOR_ASKS]);
    expect(outcomes(await reply())).toEqual(['nothing', 'asked', 'landed', 'nothing']);
  });

  it('is told apart from one who found nothing to test', async () => {
    const { reply, author } = await started([ASK, FIX], ['echo There is nothing to test.']);
    expect((await reply()).state).toBe('landed');
    expect(author.prompts()).toHaveLength(1);
  });
});

describe('an edit outside the claims', SLOW, () => {
  const WITH_README = `${FIX}echo Hi > README.md`;

  it.each([
    ['open', WITH_README],
    ['landed', FIX],
  ])('is held after a reply to a task that was %s', async (state, first) => {
    const options = { claims: 'parse.js', flags: ['--max-attempts=1'] };
    const { task, reply, command, committed } = await started([first, WITH_README], [], options);
    expect(task.state).toBe(state);

    const held = await reply('Also add a README');
    expect(held.needsReview).toEqual([{ kind: 'outside-claim', detail: 'README.md' }]);
    await command('approve', held.id);
    expect(committed('README.md')).toBe('Hi');
  });
});
