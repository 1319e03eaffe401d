/** `skein policy` in a cluster. It works on a temporary copy of the cluster's policy, and stores the result in the database. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { pullPolicy, pushPolicy } from '../../../features/fleet/cluster/control/policy-mirror.ts';
import type { Problem } from '../../../platform/index.ts';
import { meshPlace } from '../../../platform/home-location.ts';
import { PolicyFiles } from '../../../platform/policy/state.ts';
import type { Parsed } from '../../shared/flags.ts';
import { homeOf, isHomeNamed } from '../../shared/home.ts';
import type { ExitCode, Surface } from '../../shared/surface.ts';
import { run } from '../commands/policy.ts';
import { type ControlPlane, withControlPlane } from './halt-database.ts';

const OVERTAKEN: Problem = {
  kind: 'refused',
  what: 'the policy was changed by another command in the meantime',
  details: [],
  next: 'check skein policy explain, then repeat the command',
};

/** Checking and testing need no state. Recorded decisions stay on the node that made them, so what reads those runs there. */
export async function policy(flags: Parsed, surface: Surface): Promise<ExitCode | null> {
  const [subverb = 'check', word] = flags.words;
  const isOfDecision = subverb === 'explain' && /^(?:effect|message)\//.test(word ?? '');
  if (isOfDecision || !['activate', 'rollback', 'explain', 'grant', 'accept'].includes(subverb)) return null;
  const home = homeOf(flags, surface);
  const project = home.ok && isHomeNamed(flags, surface) ? dirname(home.value) : meshPlace(surface.cwd);
  const folder = resolve(surface.cwd, subverb === 'explain' || word === undefined ? join(project, 'policy') : word);
  const onCopy = async ({ database, json }: ControlPlane): Promise<ExitCode> => {
    const files = new PolicyFiles(mkdtempSync(join(tmpdir(), 'skein-policy-')));
    try {
      const pulled = await pullPolicy(database, files);
      const share = async (): Promise<Problem | null> => ((await pushPolicy(database, files, pulled)) ? null : OVERTAKEN);
      return await run({ files, share, folder, json, flags, surface }, subverb, word);
    } finally {
      rmSync(files.home, { recursive: true, force: true });
    }
  };
  return withControlPlane(flags, surface, onCopy, { mayCreate: subverb === 'activate' });
}
