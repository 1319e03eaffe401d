import { afterEach, beforeEach, expect, it } from 'vitest';
import { openForge } from '../../../../src/features/runs/forges/index.ts';
import { DOCUMENTED } from './github-credentials.ts';
import { startGitHub } from './github-server.ts';

let github, forge, forkPoint, number, head;
const open = (token) =>
  openForge({ kind: 'github', remoteUrl: github.remoteUrl, env: { GITHUB_TOKEN: token } });
const requires = (context) => ({
  type: 'required_status_checks',
  parameters: {
    required_status_checks: [{ context }],
    strict_required_status_checks_policy: false,
  },
});
const required = async (client = forge) => {
  const { checks, missingChecks } = await client.read(number);
  return [checks.flatMap(({ name, isRequired }) => (isRequired ? name : [])), missingChecks];
};

beforeEach(async () => {
  github = await startGitHub();
  forge = await open(github.token('bot'));
  forkPoint = github.push('main');
  number = github.pullRequest('bot', 'skein/a', 'main', 'A');
  head = github.branches.get('skein/a');
  github.job(head, 'CI', 'test', 'FAILURE', 'pull_request');
});
afterEach(async () => {
  await github[Symbol.asyncDispose]();
  expect(github.violations).toEqual([]);
});

it('joins the required checks of the branch protection and of rulesets', async () => {
  github.status(head, 'coverage', 'pending');
  github.protections.set('main', ['test']);
  github.rules.set('main', [requires('cla')]);
  expect(await required()).toEqual([['CI / test (pull_request)'], ['cla']]);
  github.status(head, 'cla', 'success');
  expect(await required()).toEqual([['CI / test (pull_request)', 'cla'], undefined]);
});

it('marks no check of a pull request as required if it cannot determine the full list of required checks', async () => {
  const limited = await open(github.credentials.fineGrained('bot', DOCUMENTED));
  github.job(head, null, 'scan', 'SUCCESS');
  github.rules.set('main', [requires('test')]);
  expect(await required(limited)).toEqual([['CI / test (pull_request)'], undefined]);
  github.protections.set('main', ['scan']);
  expect(await required(limited)).toEqual([[], undefined]);
  github.protections.set('main', 'hidden');
  expect(await required()).toEqual([[], undefined]);
  github.protections.set('main', ['test']);
  github.rules.set('main', [
    { type: 'workflows', parameters: { workflows: [{ path: 'a.yml', repository_id: 1 }] } },
  ]);
  expect(await required()).toEqual([[], undefined]);
});

it("compares a pull request's failed check with its newest result on the base branch, and a poll notices each change", async () => {
  const versions = new Set();
  const onBase = async () => {
    versions.add((await forge.versions('skein/')).get('skein/a'));
    return (await forge.read(number)).checks[0].onBase;
  };
  expect(await onBase()).toBeUndefined();
  github.job(forkPoint, 'CI', 'test', null);
  expect(await onBase()).toBe('pending');
  github.job(forkPoint, 'CI', 'test', 'FAILURE');
  expect(await onBase()).toBe('failed');
  const side = github.push('side');
  github.job(side, 'CI', 'test', 'SUCCESS');
  const newest = github.push('main', side);
  expect(await onBase()).toBe('failed');
  github.job(newest, 'CI', 'test', 'SUCCESS');
  expect(await onBase()).toBe('fixed');
  expect(await onBase()).toBe('fixed');
  expect(versions.size).toBe(5);
});

it('reports when the repository would merge a pull request by rebasing it', async () => {
  github.settings.methods = ['merge', 'rebase'];
  expect((await forge.read(number)).mergesByRebase).toBeUndefined();
  github.rules.set('main', [{ type: 'required_linear_history' }]);
  expect((await forge.read(number)).mergesByRebase).toBe(true);
});
