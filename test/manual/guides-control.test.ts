/** Follows the guides to the sandbox, policy and halts from top to bottom. */
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { detectSandbox } from '../../src/runtime/embedded/index.ts';
import { freePort } from '../runtime/nats/server.ts';
import { type Block, type Project, scratchProject } from './examples.ts';
import { followGuide } from './guide.ts';
import { projectWithAgent } from './run-project.ts';

/** What the reader pastes in place of `ROLE_PUBLIC_KEY`. */
const publicKey = async (project: Project, file: string): Promise<string> =>
  JSON.parse((await project.run(`skein operators key ~/${file}`)).stdout).publicKey;

test('the halt guide works as written', async () => {
  const project = scratchProject();
  const replace = {
    RISK_PUBLIC_KEY: await publicKey(project, 'risk.key'),
    LEGAL_PUBLIC_KEY: await publicKey(project, 'legal.key'),
  };
  await followGuide('docs/guides/halt.md', project, { replace });
  expect(JSON.parse((await project.run('skein halt --list')).stdout).halts).toEqual([]);
}, 300_000);

test('the policy guide works as written', { timeout: 300_000 }, async () => {
  const project = scratchProject();
  const before = async ({ text }: Block): Promise<void> => {
    if (!text.includes('activate --key ~/finance.key')) return;
    const reviewers = project
      .read('policy/reviewers.json')
      .replace('FINANCE_PUBLIC_KEY', await publicKey(project, 'finance.key'))
      .replace('SECURITY_PUBLIC_KEY', await publicKey(project, 'security.key'));
    project.write({ 'policy/reviewers.json': reviewers });
  };
  await followGuide('docs/guides/policy.md', project, { before });
});

describe('in a sandbox (full)', () => {
  test('the sandbox guide works as written', async ({ skip }) => {
    skip((await detectSandbox()).mode !== 'full');
    const project = projectWithAgent('', '*) echo line >> notes.md ;;', 3);
    project.write({
      '.gitignore': '.env.test\n',
      '.env.test': 'DATABASE_URL=postgres://localhost/test\n',
      '../home/.aws/credentials': 'aws_secret_access_key = example\n',
    });
    project.commit();
    const env = { PATH: `${join(project.directory, 'tools')}:${project.env.PATH}` };
    await followGuide('docs/guides/sandbox.md', project, {
      env,
      replace: { 5432: String(await freePort()) },
    });
    expect((await project.run('git diff --name-only main skein/2')).stdout).toBe('notes.md\n');
    expect((await project.run('skein logs 3')).stdout).not.toContain('sk-example');
  }, 300_000);
});
