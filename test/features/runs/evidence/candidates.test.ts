import { describe, expect, it } from 'vitest';
import { git } from '../repositories.ts';
import {
  BREAKING_FIX,
  FIX,
  INCOMPLETE_FIX,
  OWN_TEST,
  project,
  REPRODUCTION,
  run,
  scripted,
  testOf,
  write,
} from './project.ts';

describe('--candidates', () => {
  it('lands the change that passes the tests of its rivals, and shows where they differ', async () => {
    const top = project();
    const one = scripted(top, 'one', INCOMPLETE_FIX + OWN_TEST, BREAKING_FIX);
    const two = scripted(
      top,
      'two',
      `git diff --quiet && ${FIX}${testOf('spaces.test.js', ['spaces', ' ', 0])}`,
    );
    const { code, task, outcomes } = await run(
      top,
      '--agent',
      one.command,
      '--agent',
      two.command,
      '--candidates',
      '3',
      '--evidence',
      'off',
    );

    expect(code).toBe(0);
    expect(outcomes).toEqual(['outscored', 'landed', 'refused']);
    expect(task.evidence.candidates).toEqual({
      total: 3,
      ranked: [2, 1],
      decidedBy: ['rival-tests'],
      differences: [{ test: 'spaces', passes: [2], fails: [1] }],
      differencesOmitted: 0,
    });
    expect(git(top, 'diff', '--name-only', 'main', 'skein/1')).toBe('parse.js\nspaces.test.js');
    // Only the first is told how to ask, because a question cannot stop a task that already has a
    // passing change.
    expect(one.prompts()[1]).toBe(one.prompts()[0].replace(/If you cannot do the task.*\n\n/, ''));
  });

  it('prefers the change that passes the reproduction to one with tests of its own', async () => {
    const top = project();
    const agent = scripted(top, 'agent', REPRODUCTION, INCOMPLETE_FIX + OWN_TEST, FIX);
    const { task, outcomes } = await run(
      top,
      '--agent',
      agent.command,
      '--reproduce',
      '--candidates',
      '2',
      '--evidence',
      'off',
    );
    expect(outcomes).toEqual(['reproduced', 'outscored', 'landed']);
    expect(task.evidence.candidates.differences).toEqual([
      { test: 'spaces', passes: [3], fails: [2] },
    ]);
  });

  it('ranks a change that does not load the reproduction below one that passes part of it', async () => {
    const top = project();
    const cases = ["''", "' '", "'\\t'"].map(
      (text, at) => `test('blank ${at}', () => assert.ok(isBlank(${text})));`,
    );
    const imports =
      "import assert from 'node:assert';\nimport test from 'node:test';\nimport { isBlank } from './parse.js';\n";
    const tests =
      write('blank.test.js', `${imports}${cases.join('\n')}\n`) +
      write('skein-reproduction.json', '{ "expect": "isBlank" }\n');
    const add = (name) => `echo 'export const ${name} = (text) => !text;' >> parse.js`;
    const agent = scripted(top, 'agent', tests, add('blank'), add('isBlank'));
    const { outcomes } = await run(
      top,
      '--agent',
      agent.command,
      '--reproduce',
      '--candidates=2',
      '--max-attempts=1',
      '--evidence=off',
    );
    expect(outcomes).toEqual(['reproduced', 'outscored', 'held', 'nothing']);
  });

  it('counts a set of candidates that all fail as one attempt towards --max-attempts', async () => {
    const top = project();
    const agent = scripted(top, 'agent', BREAKING_FIX, 'true', FIX);
    const { outcomes } = await run(
      top,
      '--agent',
      agent.command,
      '--candidates',
      '2',
      '--max-attempts',
      '2',
      '--evidence',
      'off',
    );
    expect(outcomes).toEqual(['refused', 'refused', 'landed']);
  });
});

describe('--require', () => {
  it('sends an unverified change back with what is missing', async () => {
    const top = project();
    const agent = scripted(top, 'agent', FIX, OWN_TEST);
    const { task, outcomes } = await run(
      top,
      '--agent',
      agent.command,
      '--require',
      'verified',
      '--evidence',
      'off',
    );
    expect(task.verified).toBe(true);
    expect(outcomes).toEqual(['sent-back', 'landed']);
    expect(agent.prompts()[1]).toContain('no test fails without the change');
  });

  it('holds a change that is still unverified after one retry', async () => {
    const top = project();
    const agent = scripted(top, 'agent', INCOMPLETE_FIX, FIX, OWN_TEST);
    const { code, task, outcomes } = await run(
      top,
      '--agent',
      agent.command,
      '--require',
      'verified',
      '--evidence',
      'off',
    );
    expect(code).toBe(1);
    expect(outcomes).toEqual(['sent-back', 'held']);
    expect(task.needsReview[0].kind).toBe('weak-evidence');
  });

  it('confirms a change with an untested edit, and names that edit to the reviewer', async () => {
    const top = project({ 'billing.js': 'export const refund = (paid, used) => paid - used;\n' });
    const agent = scripted(
      top,
      'agent',
      REPRODUCTION,
      `${FIX}sed -i.old 's/paid - used/used - paid/' billing.js; rm billing.js.old`,
    );
    const { task, outcomes } = await run(
      top,
      '--agent',
      agent.command,
      '--require',
      'confirmed',
      '--evidence=full',
    );
    expect(task.evidence.label).toBe('confirmed');
    expect(outcomes).toEqual(['reproduced', 'landed']);
    expect(task.evidence.hunks.survivors).toEqual([{ path: 'billing.js', from: 1, to: 1 }]);
  });

  it('does not pay for a retry that cannot reach the required label', async () => {
    const top = project();
    const agent = scripted(top, 'agent', 'true', FIX + OWN_TEST);
    const { task, outcomes } = await run(top, '--agent', agent.command, '--require', 'confirmed');
    expect(outcomes).toEqual(['nothing', 'held']);
    expect(task.needsReview[0].detail).toContain(
      'there is no independent reproduction: agent wrote no test',
    );
  });
});
