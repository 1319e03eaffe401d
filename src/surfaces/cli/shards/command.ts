/** `skein shards`: shows the shards of a state directory, writes the starter file, and starts and retires shards. */
import { statSync, writeFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { readShards, retireShard, type ShardReading } from '../../../features/shards/inspect.ts';
import { errorMessage } from '../../../core/kernel/errors.ts';
import { shellWord } from '../../../core/kernel/shell-quote.ts';
import { readFleetShards } from '../../../operations/fleet-shards.ts';
import { ProblemError, unwrap } from '../../../platform/problem.ts';
import type { Parsed } from '../../shared/flags.ts';
import { resolveHome, locationFromFlags } from '../../shared/home.ts';
import { hint } from '../../shared/nearest.ts';
import { emit, type ExitCode, type Reply, type Surface, wantsJson } from '../../shared/surface.ts';
import { clean } from '../../shared/terminal.ts';
import { clusterSettings } from '../deployment.ts';
import { writeGitignore } from '../gitignore.ts';
import { healthLines } from './health-text.ts';
import { STARTER, STARTER_FILE } from './starter.ts';
import { fleetShardLines, shardLines } from './text.ts';

const ACTIONS = ['status', 'init', 'spawn', 'retire'];
const REASON_CHARS_MAX = 200;

export async function shardsCommand(flags: Parsed, surface: Surface): Promise<ExitCode | Reply> {
  const json = wantsJson(surface, flags.on('json'));
  const [action = 'status', ...words] = flags.words;
  const usageError = (what: string): Error => new ProblemError({ kind: 'usage', what, next: 'skein help shards' });
  if (!ACTIONS.includes(action)) {
    throw usageError(`unknown shards command "${action}"${hint(action, ACTIONS)}`);
  }
  const isGiven = (name: string): boolean => flags.on(name) || flags.text(name) !== null;
  const extra = action === 'status' ? words[0] : action === 'init' ? words[1] : undefined;
  if (extra !== undefined) throw usageError(`unexpected argument "${extra}" for skein shards ${action}`);
  if (action === 'init') return init(words[0] ?? STARTER_FILE, surface, json);
  if (action !== 'status' && words.length === 0) {
    throw usageError(
      `skein shards ${action} requires ${action === 'spawn' ? 'a file that defines shards, or a shard of a fleet' : 'the name of a shard'}`,
    );
  }
  const reason = flags.text('reason') ?? `skein shards ${action}, by ${surface.env['USER'] ?? 'an operator'}`;
  if (reason.length > REASON_CHARS_MAX) {
    throw new ProblemError({ kind: 'usage', what: `--reason is longer than ${REASON_CHARS_MAX} characters`, next: 'shorten it' });
  }
  const rejectFleetFlags = (...names: string[]): void => {
    const given = names.find(isGiven);
    if (given !== undefined) throw usageError(`--${given} applies only to a shard of a fleet, and "${words[0]}" names none`);
  };
  const spawnFile = async (directory: string): Promise<ExitCode> => {
    rejectFleetFlags('store', 'nats', 'reason');
    return (await import('./spawn.ts')).spawnShards(directory, flags, surface, json);
  };
  // A file takes precedence over a fleet's shard of the same name, and so does a standalone shard.
  if (action === 'spawn' && isFile(resolve(surface.cwd, words[0]!))) {
    return spawnFile(unwrap(resolveHome(flags, surface, { create: true })));
  }
  const cluster = clusterSettings(flags, surface);
  const create = action === 'spawn' || cluster.store !== undefined;
  const home = unwrap(resolveHome(flags, surface, { create }));
  // There are two kinds of shard. `readShards` finds the standalone ones, and `readFleetShards` those that a fleet defines. For
  // standalone shards, `--fleet` is only the name of their group.
  const reading = await readShards(home, flags.text('fleet'));
  const retireStandalone = (): Promise<ExitCode> => {
    rejectFleetFlags('store', 'nats');
    return retire(home, reading.shards, reason, flags, surface);
  };
  if (action === 'retire' && reading.shards.some(({ name }) => name === words[0])) return retireStandalone();
  const { fleetShards, health, unreadable } = await readFleetShards(
    { ...locationFromFlags(flags, surface), home, create, cluster },
    flags.text('fleet'),
  );
  if (action === 'spawn' || action === 'retire') {
    const { matchFleetShards, scaleShard } = await import('./scale.ts');
    const matches = matchFleetShards(fleetShards, words[0]!);
    if (matches.length > 0) return scaleShard(action, matches, reason, flags, surface);
    if (unreadable.length > 0) {
      throw new ProblemError({
        kind: 'refused',
        what: `cannot read ${unreadable[0]!.path}: ${unreadable[0]!.detail}`,
        next: 'skein status',
      });
    }
    return action === 'spawn' ? spawnFile(home) : retireStandalone();
  }
  const all = { ...reading, fleetShards, unreadable: [...reading.unreadable, ...unreadable] };
  const none = [`no shards in ${clean(home)}; add a shard() to your fleet, and start it with skein up`];
  return {
    document: { schema: 'skein.shards.v1', home, ...all, health: [...all.health, ...health] },
    text: (style) => {
      const tables = [fleetShardLines(fleetShards, style), healthLines(health, style), shardLines(all, style)];
      const lines = tables.flatMap((one) => (one.length === 0 ? [] : ['', ...one])).slice(1);
      return lines.length === 0 ? none : lines;
    },
  };
}

function isFile(path: string): boolean {
  try {
    return statSync(path).isFile();
  } catch {
    return false;
  }
}

function init(file: string, surface: Surface, json: boolean): ExitCode {
  const path = resolve(surface.cwd, file);
  const next = `skein shards spawn ${shellWord(file)}`;
  try {
    writeFileSync(path, STARTER, { flag: 'wx' });
  } catch (error) {
    const exists = (error as NodeJS.ErrnoException).code === 'EEXIST';
    const what = exists ? `${file} exists already and was left as it is` : `cannot write ${file}: ${errorMessage(error)}`;
    throw new ProblemError({ kind: 'refused', what, next: 'skein shards init OTHER-FILE' });
  }
  const names = [file, ...writeGitignore(surface, json)];
  emit(surface, json, { schema: 'skein.shards-init.v1', file: path, next }, (style) => [
    `wrote ${clean(names.join(', '))}`,
    `${style.paint('dim', 'next:')}  ${clean(next)}`,
  ]);
  return 0;
}

/** Lets the named standalone shards hand over their work and stop. All names are validated before any shard is retired. */
async function retire(
  home: string,
  all: readonly ShardReading[],
  reason: string,
  flags: Parsed,
  surface: Surface,
): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  const usageError = (what: string, next = 'skein shards status'): Error => new ProblemError({ kind: 'usage', what, next });
  const chosen: ShardReading[] = [];
  for (const name of new Set(flags.words.slice(1))) {
    const [shard, other] = all.filter((each) => each.name === name);
    const names = all.map((each) => each.name);
    if (shard === undefined) throw usageError(`there is no shard "${name}" in ${home}${hint(name, names)}`);
    if (other !== undefined) {
      throw usageError(`the fleets ${shard.fleet} and ${other.fleet} both have a shard "${name}"`, 'add --fleet NAME');
    }
    if (shard.state === 'stopped') {
      const what = `${name} is not running, so it cannot hand over its work`;
      throw new ProblemError({ kind: 'refused', what, next: 'start it, then retire it' });
    }
    chosen.push(shard);
  }
  const running = chosen.filter(({ state }) => state !== 'retired');
  const outcomes = await Promise.all(running.map((shard) => retireShard(home, shard, reason)));
  const [problem, ...others] = outcomes.flatMap((outcome) => (outcome.ok ? [] : [outcome.problem]));
  if (problem !== undefined) {
    const done = running.filter((_, n) => outcomes[n]!.ok).map(({ name }) => `${name} has retired`);
    throw new ProblemError({ ...problem, details: [...problem.details, ...others.map(({ what }) => what), ...done] });
  }
  const retired = chosen.map(({ name }) => name);
  emit(surface, json, { schema: 'skein.shards-retired.v1', home, retired }, () =>
    retired.map((name) => `${clean(name)} has retired`),
  );
  return 0;
}
