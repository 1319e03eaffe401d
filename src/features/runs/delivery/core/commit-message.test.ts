import fc from 'fast-check';
import { expect, it } from 'vitest';
import { completionLabel } from '../../contracts/completion.ts';
import { trailers } from '../../workspace/io/repository/commits.ts';
import { parseLanding, parseLandingKeys } from '../../workspace/io/repository/landing.ts';
import { commitMessage, reworded } from './commit-message.ts';

const TASK = { id: 'colour', title: 'Give a project a colour', text: '' };
const PASSED = {
  verdicts: [{ check: 'npm test', status: 'green' }],
  verifiedBy: [],
  newTests: [],
  later: 0,
  accepted: [],
};
const LONG =
  'API integration: project creation gives a new project the default colour of its workspace';

const message = (task = {}, run = {}, verdict = {}, attempt = {}) =>
  commitMessage(
    {
      run: { run: '1', ...run },
      task: { ...TASK, ...task },
      attempt: { fence: 1, agent: 'claude', ...attempt },
    },
    { ...PASSED, ...verdict },
  );
const subject = (text) => text.split('\n')[0];
const longest = (text) => Math.max(...text.split('\n').map((line) => line.length));

it.each([
  ['Give a project a colour', 'chore: give a project a colour'],
  ['Fix the total.', 'fix: fix the total'],
  ['Feat(api): Add a colour', 'feat(api): add a colour'],
  ['Settings: add a toggle', 'chore: settings: add a toggle'],
  ['PROJ-12: Add a colour', 'chore: `PROJ-12`: Add a colour'],
  ['GitHub login fails', 'chore: `GitHub` login fails'],
  ['Éditer un projet', 'chore: éditer un projet'],
  ['A colour for each project', 'chore: a colour for each project'],
])('words the title "%s" as a conventional commit', (title, expected) => {
  expect(subject(message({ title }, { conventionalCommits: true }))).toBe(expected);
});

it.each([
  ['feat({id}): {title}', 'feat(colour): give a project a colour'],
  ['{title}\n\nRefs: {id}', 'chore: give a project a colour'],
  ['[{id}] {title}', '[colour] Give a project a colour'],
])('adapts the title to its place in the template %j', (template, expected) => {
  expect(subject(message({}, { commitMessage: template, conventionalCommits: true }))).toBe(
    expected,
  );
});

it('leaves the title as it was typed where commits are not conventional', () => {
  expect(subject(message({}, { commitMessage: 'feat: {title}' }))).toBe(
    'feat: Give a project a colour',
  );
});

it("shortens a long title, and keeps the rest of the template's subject", () => {
  expect(
    subject(message({ title: `${LONG} ${LONG}` }, { commitMessage: '{title} ({id})' })),
  ).toMatch(/^.{88}\.\.\. \(colour\)$/);
});

it('names the failed checks when the passed ones do not fit', () => {
  const verdicts = [
    { check: 'lint (strict)', status: 'red' },
    { check: LONG, status: 'green' },
  ];
  expect(trailers(message({}, {}, { verdicts }), 'Skein-Verdict')).toEqual([
    'red (lint (strict)), green when it landed',
  ]);
});

it('keeps the label of a shortened completion', () => {
  const [verified] = trailers(message({}, {}, { verifiedBy: [LONG] }), 'Skein-Completion');
  expect(completionLabel(verified)).toBe('verified');
  const verdicts = [{ check: LONG, status: 'red', notCompared: 'its output' }];
  expect(trailers(message({}, {}, { verdicts }), 'Skein-Completion')[0]).toMatch(
    /\.\.\.; completion not verified$/,
  );
});

it('writes no line over 100 characters, loses no word of the text, and stays recognisable', () => {
  const word = fc.oneof(
    fc.stringMatching(/^[a-z/.]{1,130}$/),
    fc.constantFrom('Skein-Task:', '🎨'.repeat(60), '(x)'),
  );
  const words = (maxLength) =>
    fc.array(word, { minLength: 1, maxLength }).map((all) => all.join(' '));
  const results = fc.array(
    fc.record({
      check: words(3),
      status: fc.constantFrom('green', 'red', 'timed-out', 'unavailable'),
    }),
  );
  const ids = fc.stringMatching(/^[a-z]([a-z/.\\]{0,90} ?[a-z]{1,8}){0,2}$/, { size: 'max' });
  fc.assert(
    fc.property(
      ids,
      words(5),
      words(20),
      results,
      fc.nat(20),
      (id, title, text, verdicts, later) => {
        const attempt = { agent: title, editedBy: text, approval: { by: text } };
        const written = message(
          { id, title: `x ${title}`, text },
          {},
          { verdicts, later, verifiedBy: [text] },
          attempt,
        );
        expect(longest(written)).toBeLessThanOrEqual(100);
        expect(written.isWellFormed()).toBe(true);
        expect(written.replaceAll(/\s/g, '')).toContain(text.replaceAll(' ', ''));
        expect(parseLanding({ commit: 'c', message: written })[0].task).toBe(id);
        expect(parseLandingKeys(written.replaceAll(/^/gm, '    '))).toEqual([`1 ${id} 1`]);
      },
    ),
    { seed: 1 },
  );
});

it('rewords a commit of an earlier release, and shortens its trailers', () => {
  const earlier = `Old\n\nSkein-Run: 1\nSkein-Task: colour 1\nSkein-Agent: claude\nSkein-Completion: verified by ${LONG}\n`;
  const written = reworded(earlier, 'feat: {title}\n\nBy {agent}, as {unknown}.', {
    run: { run: '1' },
    task: TASK,
  });
  expect(written).toMatch(
    /^feat: give a project a colour\n\nBy claude, as \{unknown\}\.\n\nSkein-Run: 1\nSkein-Task: colour 1\n/,
  );
  expect(longest(written)).toBe(100);
});
