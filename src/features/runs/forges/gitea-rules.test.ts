import { describe, expect, it } from 'vitest';
import { mergesByRebase, mergeStyle, readRequirements } from './gitea-rules.ts';

const requirementsOf = (rule) =>
  readRequirements({ request: async () => ({ json: rule }) }, 'main');
const requiring = (...patterns) =>
  requirementsOf({ enable_status_check: true, status_check_contexts: patterns });

describe('the required checks of a Gitea branch', () => {
  it.for([
    ['ci/*', 'ci/test/unit', 'lint'],
    ['test (1.?)', 'test (1.2)', 'test (1x2)'],
    ['{lint,test}', 'test', 'lint,test'],
    ['a,b}', 'a,b}', 'a'],
    ['node-[!0-1]', 'node-2', 'node-1'],
    ['all\\*', 'all*', 'all tests'],
  ])('%s matches %s but not %s', async ([pattern, matching, other]) => {
    const [requirement] = await requiring(pattern);
    expect([matching, other].map((name) => requirement.matches({ name }))).toEqual([true, false]);
  });

  it('are all checks when the rule names none', async () => {
    const [requirement] = await requiring();
    expect(requirement.matches({ name: 'any check' })).toBe(true);
  });

  it('leave out an invalid pattern', async () => {
    expect((await requiring('{lint', 'test')).map(({ name }) => name)).toEqual(['test']);
  });

  it('are none without a rule that enables them', async () => {
    expect(await requirementsOf(null)).toEqual([]);
    expect(
      await requirementsOf({ enable_status_check: false, status_check_contexts: ['test'] }),
    ).toEqual([]);
  });
});

describe('the merge style of a Gitea repository', () => {
  it('is the default style while that is allowed', () => {
    const settings = {
      default_merge_style: 'squash',
      allow_rebase: true,
      allow_squash_merge: true,
    };
    expect([mergeStyle(settings), mergesByRebase(settings)]).toEqual(['squash', false]);
  });

  it('is otherwise the first allowed style', () => {
    const settings = {
      default_merge_style: 'merge',
      allow_merge_commits: false,
      allow_rebase: true,
      allow_squash_merge: true,
    };
    expect([mergeStyle(settings), mergesByRebase(settings)]).toEqual(['rebase', true]);
  });
});
