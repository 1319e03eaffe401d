/** What a desk has around it: a folder with its policy, signed by two reviewers, and two operators who have to agree before a halt ends. */
import { execFileSync } from 'node:child_process';
import { generateKeyPairSync } from 'node:crypto';
import { cpSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { activatePolicy, type Fleet, loadPolicy, openFleet, openGate, policyFiles, type PolicyGate } from 'skein';

export interface Office {
  readonly top: string;
  readonly fleet: Fleet;
  readonly gate: PolicyGate;
  /** Files of the two keys that end a halt together. */
  readonly keys: { readonly risk: string; readonly compliance: string };
}

const COMPARED = 300; // requests put to the Cedar engine as well; `skein policy activate` takes 10,000

type Result<T> =
  | { readonly ok: true; readonly value: T }
  | { readonly ok: false; readonly problem: { readonly what: string; readonly details: readonly string[] } };
export function must<T>(result: Result<T>): T {
  if (result.ok) return result.value;
  throw new Error([result.problem.what, ...result.problem.details].join('\n'));
}

export async function openOffice(): Promise<Office> {
  const top = mkdtempSync(join(tmpdir(), 'skein-desk-'));
  execFileSync('git', ['init', '--quiet', top]);
  cpSync(new URL('./policy', import.meta.url), join(top, 'policy'), { recursive: true });
  const [risk, compliance] = [person(top, 'risk'), person(top, 'compliance')];
  writeFileSync(join(top, 'policy/reviewers.json'), JSON.stringify([risk, compliance].map(({ name, key }) => ({ name, key }))));
  // They look at the pack this morning: one that nobody looked at for a week denies everything.
  const pack = join(top, 'policy/trading-risk.toml');
  const today = new Date().toISOString().slice(0, 10);
  writeFileSync(pack, readFileSync(pack, 'utf8').replace(/^last_review = .*$/m, `last_review = "${today}"`));
  const policy = must(await loadPolicy(join(top, 'policy'), Date.now()));
  const files = policyFiles(top);
  for (const { path: key } of [risk, compliance])
    // oxlint-disable-next-line no-await-in-loop -- the second signs what the first one signed
    must(await activatePolicy(policy, files, { key, now: Date.now(), compared: COMPARED }));
  const fleet = must(await openFleet(top));
  const signers = [risk, compliance].map(({ name: role, key: publicKey }) => ({ role, publicKey }));
  must(await fleet.setOperators({ signers, resumeNeeds: 2 }, null));
  return { top, fleet, gate: must(openGate(files))!, keys: { risk: risk.path, compliance: compliance.path } };
}

function person(top: string, name: string): { readonly name: string; readonly key: string; readonly path: string } {
  const { publicKey, privateKey } = generateKeyPairSync('ed25519');
  const path = join(top, `${name}.pem`);
  writeFileSync(path, privateKey.export({ type: 'pkcs8', format: 'pem' }), { mode: 0o600 });
  return { name, key: publicKey.export({ type: 'spki', format: 'der' }).subarray(-32).toString('hex'), path };
}
