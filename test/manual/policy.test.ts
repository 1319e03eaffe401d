import { generateKeyPairSync } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { blockOf, blocksOf, scratchProject } from './examples.ts';

const page = blocksOf('docs/reference/policy.md#the-active-policy');

it('checks, activates and explains the policy of the reference', async () => {
  const project = scratchProject({ git: true, files: page });
  const checked = await project.run(blockOf(page, { containing: 'skein policy check' }));
  expect(checked.code, checked.stdout + checked.stderr).toBe(0);

  const reviewers = [];
  for (const name of ['alice', 'bob']) {
    const pem = generateKeyPairSync('ed25519').privateKey.export({ type: 'pkcs8', format: 'pem' });
    writeFileSync(join(project.env.HOME!, `${name}.pem`), pem, { mode: 0o600 });
    const { publicKey } = JSON.parse(
      (await project.run(`skein operators key ~/${name}.pem`)).stdout,
    );
    reviewers.push({ name, key: publicKey });
  }
  project.write({ 'policy/reviewers.json': JSON.stringify(reviewers) });

  const first = await project.run('skein policy activate --key ~/alice.pem');
  expect(first.code).toBe(3);
  expect(JSON.parse(first.stdout)).toMatchObject({ active: false, signed: ['alice'] });
  const second = await project.run(
    'skein policy activate --key ~/bob.pem && skein policy explain && skein verify policy',
  );
  expect(second.code, second.stdout + second.stderr).toBe(0);

  const explained = await project.run('skein policy explain policy/tests/agents.json');
  expect(JSON.parse(explained.stdout)).toMatchObject({
    inForce: true,
    decisions: [
      { verdict: 'deny', policies: [{ id: 'infra-is-for-people' }] },
      { verdict: 'deny', policies: [{ id: 'no-tasks-in-infra' }] },
    ],
  });
}, 180_000);

it('the documented order is signed by the gate', async () => {
  const reference = blocksOf('docs/reference/policy.md');
  const { stdout, stderr } = await scratchProject().run(blockOf(reference, { file: 'orders.ts' }));
  expect(stdout, stderr).toBe(
    blockOf(reference, { heading: 'Signed orders', language: 'text' }).text,
  );
});
