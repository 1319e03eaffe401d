/** Recognises agents that report API list prices although a subscription pays for their work. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { work } from '../contracts/index.ts';
import { selectedCloud } from '../agents/io/agent-variables.ts';
import { type Preset, presetForAgent } from '../agents/io/presets/preset-table.ts';
import { resolveStatePath } from '../agents/io/state-folders.ts';

type Agent = Pick<work.AgentSpec, 'name' | 'kind' | 'argv'>;
type Env = Readonly<Record<string, string | undefined>>;

/**
 * Returns a note for the plan and for the message of a cost limit, or none if no agent has such a
 * login.
 */
export function notionalPriceNotes(
  { agents, reviewer }: { readonly agents: readonly Agent[]; readonly reviewer?: Agent },
  env: Env = process.env,
): string[] {
  const names = [...agents, ...(reviewer === undefined ? [] : [reviewer])]
    .filter((agent) => hasSubscription(presetForAgent(agent), env))
    .map(({ name }) => name);
  if (names.length === 0) return [];
  return [
    `the cost of ${[...new Set(names)].join(' and ')} is notional as far as its subscription covers the work, but counts toward the cost limits; raise them with --max-cost and --max-cost-day`,
  ];
}

function hasSubscription(preset: Preset | undefined, env: Env): boolean {
  if (preset?.subscription === undefined || selectedCloud(preset, env) !== null) return false;
  const { variable, marker } = preset.subscription;
  const keys = preset.keys.filter((name) => (env[name] ?? '') !== '');
  if (keys.length > 0) return keys.every((name) => name === variable);
  return preset.state.some((folder) => {
    try {
      return new RegExp(marker).test(
        readFileSync(join(resolveStatePath(folder, env), folder.login ?? ''), 'utf8'),
      );
    } catch {
      return false;
    }
  });
}
