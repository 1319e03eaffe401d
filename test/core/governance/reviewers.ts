/** Reviewers with keys in files, and a small policy that two of them bring into force. */
import { generateKeyPairSync } from 'node:crypto';
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { Outcome } from '../../../src/entry/index.ts';
import {
  activatePolicy,
  type ActivationReport,
  loadPolicy,
  policyFiles,
} from '../../../src/platform/policy/policy.ts';

export interface TestReviewer {
  readonly name: string;
  readonly key: string;
  /** Of the private key. */
  readonly path: string;
}

export function reviewer(folder: string, name: string): TestReviewer {
  const { publicKey, privateKey } = generateKeyPairSync('ed25519');
  const path = join(folder, `${name}.pem`);
  writeFileSync(path, privateKey.export({ type: 'pkcs8', format: 'pem' }), { mode: 0o600 });
  return {
    name,
    key: publicKey.export({ type: 'spki', format: 'der' }).subarray(-32).toString('hex'),
    path,
  };
}

/** Files of a policy under which agents may do nothing. */
export const NO_AGENTS = {
  'schema.cedarschema':
    'entity Agent; entity Resource;\naction "do work.agent" appliesTo { principal: Agent, resource: Resource, context: { input: { spec?: { task?: String } }, retried: Bool, at: datetime, capable: Bool } };',
  'agents.cedar':
    '@id("no-agents") forbid (principal, action == Action::"do work.agent", resource);',
  'tests/agents.json': JSON.stringify([
    { kind: 'effect', type: 'work.agent', principal: 'a', resource: 't', expect: 'deny' },
  ]),
};

export function writePolicy(
  repository: string,
  reviewers: readonly TestReviewer[],
  files: Readonly<Record<string, string>>,
): void {
  const all = {
    'reviewers.json': JSON.stringify(reviewers.map(({ name, key }) => ({ name, key }))),
    ...files,
  };
  for (const [name, text] of Object.entries(all)) {
    const path = join(repository, 'policy', name);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, text);
  }
}

/** The answer to the last of them, or the first refusal. */
export async function activate(
  repository: string,
  by: readonly TestReviewer[],
  now: number = Date.now(),
): Promise<Outcome<ActivationReport>> {
  const loaded = await loadPolicy(join(repository, 'policy'), now);
  if (!loaded.ok) return loaded;
  let last: Outcome<ActivationReport> | null = null;
  for (const { path: key } of by) {
    last = await activatePolicy(loaded.value, policyFiles(repository), { key, now, compared: 50 });
    if (!last.ok) return last;
  }
  return last!;
}
