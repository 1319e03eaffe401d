/**
 * `skein shards`: shows the shards of the fleets and their health graphs, and adds and retires
 * shards and instances.
 */
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { shellWord } from '../../../core/kernel/shell-quote.ts';
import { readFleetShards } from '../../../operations/fleet-shards.ts';
import { ProblemError, unwrap } from '../../../platform/problem.ts';
import type { Parsed } from '../../shared/flags.ts';
import { resolveHome, locationFromFlags } from '../../shared/home.ts';
import { hint } from '../../shared/nearest.ts';
import type { ExitCode, Reply, Surface } from '../../shared/surface.ts';
import { clean } from '../../shared/terminal.ts';
import { clusterSettings } from '../deployment.ts';
import { healthLines } from './health-text.ts';
import { fleetShardLines } from './text.ts';

const ACTIONS = ['status', 'spawn', 'retire'];
const REASON_CHARS_MAX = 200;

export async function shardsCommand(flags: Parsed, surface: Surface): Promise<ExitCode | Reply> {
  const [action = 'status', name, ...others] = flags.words;
  const usageError = (what: string, next = 'skein help shards'): Error =>
    new ProblemError({ kind: 'usage', what, next });
  if (!ACTIONS.includes(action)) {
    throw usageError(`unknown shards command "${action}"${hint(action, ACTIONS)}`);
  }
  const extra = action === 'status' ? name : others[0];
  if (extra !== undefined) {
    throw usageError(`unexpected argument "${extra}" for skein shards ${action}`);
  }
  if (action !== 'status' && name === undefined) {
    throw usageError(`skein shards ${action} requires the name of a shard`);
  }
  if (name !== undefined && /\.[cm]?[jt]s$/.test(name) && existsSync(resolve(surface.cwd, name))) {
    throw usageError(
      `skein shards ${action} takes no file: shards run in a fleet`,
      `skein up ${shellWord(name)}`,
    );
  }
  const reason =
    flags.text('reason') ?? `skein shards ${action}, by ${surface.env['USER'] ?? 'an operator'}`;
  if (reason.length > REASON_CHARS_MAX) {
    throw usageError(`--reason is longer than ${REASON_CHARS_MAX} characters`, 'shorten it');
  }

  const cluster = clusterSettings(flags, surface);
  const create = action === 'spawn' || cluster.store !== undefined;
  const home = unwrap(resolveHome(flags, surface, { create }));
  const reading = await readFleetShards(
    { ...locationFromFlags(flags, surface), home, create, cluster },
    flags.text('fleet'),
  );
  const { fleetShards, health, unreadable } = reading;

  if (action === 'spawn' || action === 'retire') {
    const { matchFleetShards, scaleShard } = await import('./scale.ts');
    const matches = matchFleetShards(fleetShards, name!);
    if (matches.length > 0) return scaleShard(action, matches, reason, flags, surface);
    if (unreadable.length > 0) {
      throw new ProblemError({
        kind: 'refused',
        what: `cannot read ${unreadable[0]!.path}: ${unreadable[0]!.detail}`,
        next: 'skein status',
      });
    }
    const names = fleetShards.map((shard) => shard.name);
    throw usageError(
      `there is no shard "${name}" in ${home}${hint(name!, names)}`,
      'skein shards status',
    );
  }

  const none = [
    `no shards in ${clean(home)}; add a shard() to your fleet, and start it with skein up`,
  ];
  return {
    document: { schema: 'skein.shards.v1', home, ...reading },
    text: (style) => {
      const problems = unreadable.map(
        ({ detail }) => `  ${style.paint('alarm', 'unreadable:')} ${clean(detail)}`,
      );
      const tables = [fleetShardLines(fleetShards, style), healthLines(health, style), problems];
      const lines = tables.flatMap((one) => (one.length === 0 ? [] : ['', ...one])).slice(1);
      return lines.length === 0 ? none : lines;
    },
  };
}
