/**
 * Resolves which memories and scopes of a state directory a request refers to, whether or not a
 * program has them open.
 *
 * Here a memory is a whole store, not one entry. A directory can have an unnamed default memory and
 * several named ones. A `MemoryTarget` describes one of them: `options.host` is its name, and
 * `stored` is null if it has no readable store yet.
 */
import { existsSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { hint } from '../../core/kernel/edit-distance.ts';
import { recordPaths } from '../../features/fleet/cluster/node-record.ts';
import {
  findHolder,
  hasMemory,
  listMemories,
  type MemoryAccess,
  type MemoryTarget,
  memoryTargets,
  storedGroup,
} from '../../features/memory/index.ts';
import { ProblemError } from '../../platform/problem.ts';
import { listHosts } from '../../platform/stored-hosts.ts';

/** The memory that a write went to, as its result reports it. */
export interface Destination {
  /** The memory's name. Absent for the default memory. */
  readonly host?: string;
  /**
   * Set if the write is only a proposal. The entry can be recalled once the memory's consensus
   * group has agreed to it.
   */
  readonly proposed?: true;
}

/**
 * Returns the memory `named`, or all of them with the unnamed default first. A fleet's name selects
 * that fleet's memory.
 */
export function selectMemories(
  home: string,
  named: string | null,
  all: readonly MemoryTarget[] = memoryTargets(home),
): readonly MemoryTarget[] {
  if (named === null) return all;
  const names = all.flatMap(({ options }) => options.host ?? []);
  const host = [named, `fleet-${named}`].find((name) => names.includes(name));
  if (host !== undefined) return all.filter(({ options }) => options.host === host);
  const namesHint = names.length === 0 ? '' : ` (named memories: ${names.join(', ')})`;
  throw new ProblemError({
    kind: 'usage',
    what: `there is no memory with the host name "${named}" in ${home}${hint(named, names)}${namesHint}`,
    next: 'skein status',
  });
}

/**
 * Like `selectMemories`, for a command that would create a memory. A fleet creates its memory only
 * on first use, so this includes those that do not exist yet. Otherwise the command would create a
 * second memory, which no agent of the fleet reads.
 */
export async function selectWritableMemories(
  home: string,
  named: string | null,
): Promise<readonly MemoryTarget[]> {
  const stored = memoryTargets(home);
  const has = (host: string | undefined): boolean =>
    stored.some(({ options }) => options.host === host);
  if (named !== null && (has(named) || has(`fleet-${named}`))) {
    return selectMemories(home, named, stored);
  }
  const { fleets, unreadable } = await findFleets(home);
  const unused = fleets.map((fleet) => `fleet-${fleet}`).filter((host) => !has(host));
  const all = [...stored, ...unused.map((host) => ({ options: { home, host }, stored: null }))];
  if (unreadable.length > 0 && all.length === 0) {
    throw new ProblemError({
      kind: 'missing',
      what: `cannot tell whether ${home} has a fleet whose memory to use: ${unreadable[0]}`,
      next: '',
    });
  }
  return selectMemories(home, named, all);
}

/** The embedded fleets and those with a cluster node here, running or stopped. */
async function findFleets(
  home: string,
): Promise<{ readonly fleets: string[]; readonly unreadable: readonly string[] }> {
  const nodes = recordPaths(home).map((path) => basename(dirname(path)));
  const { hosts, unreadable: damaged } = listHosts(home);
  if (damaged.length === 0 && hosts.every(({ realm }) => realm !== 'flow')) {
    return { fleets: nodes, unreadable: [] };
  }
  const { readFlows } = await import('../../features/fleet/engine/inspection/inspect.ts');
  const { embeddedSource, readOutline } = await import('../../features/fleet/inspect/source.ts');
  const { flows, unreadable } = readFlows(home);
  const outlines = await Promise.all(
    flows.flatMap(({ name }) => embeddedSource(home, name) ?? []).map(readOutline),
  );
  const embedded = outlines.flatMap((outline) => (outline?.isFleet === true ? [outline.name] : []));
  return { fleets: [...new Set([...embedded, ...nodes])], unreadable };
}

/**
 * Chooses the one memory that the subcommand `action` applies to. It prefers the default memory,
 * and throws if only several named ones are left. With `skipsPrograms`, named memories are not
 * candidates, because programs opened them for their own use.
 */
export function chooseMemory(
  home: string,
  targets: readonly MemoryTarget[],
  action: string,
  skipsPrograms: boolean,
): MemoryTarget {
  // A fleet's memory stays a candidate, because its operator uses it too.
  const candidates = skipsPrograms
    ? targets.filter((one) => one.options.host === undefined || isFleetMemory(one))
    : targets;
  if (candidates.length > 1 && candidates[0]!.options.host !== undefined) {
    const hosts = candidates.map(({ options }) => options.host);
    throw new ProblemError({
      kind: 'usage',
      what: `${home} has several memories: ${hosts.join(', ')}`,
      next: `skein memory ${action} --host ${hosts[0]}`,
    });
  }
  return candidates[0] ?? { options: { home }, stored: null };
}

/**
 * Describes where a write goes. A write to the `universal` scope is only a proposal if the memory
 * has a consensus group.
 */
export function writeDestination({ options }: MemoryTarget, writesUniversal: boolean): Destination {
  const isProposed = writesUniversal && storedGroup(options) !== null;
  return {
    ...(options.host === undefined ? {} : { host: options.host }),
    ...(isProposed ? { proposed: true } : {}),
  };
}

export function isFleetMemory({ options }: MemoryTarget): boolean {
  return options.host?.startsWith('fleet-') === true;
}

/**
 * Whether a long-running program has the memory open. Another CLI command does not count, because
 * it will close the memory soon. Such a holder is marked `brief`.
 */
export async function isServed({ options, stored }: MemoryTarget): Promise<boolean> {
  return stored !== null && stored.pid !== null && (await findHolder(options))?.brief === false;
}

/**
 * Adds the lessons of the repository's recent runs to its memory. While a program has the memory
 * open, this is left for a later request.
 */
export async function learnFromRuns(home: string): Promise<void> {
  if (basename(home) !== '.skein' || !existsSync(join(home, 'runs'))) return;
  // Beside a fleet, only a run creates the default memory, because that one then takes the writes
  // that were meant for the fleet.
  if (!hasMemory(home) && (await findFleets(home)).fleets.length > 0) return;
  const { learnLeftovers, rememberRuns } = await import('../../features/runs/index.ts');
  await learnLeftovers(dirname(home));
  const stored = listMemories(home).find(({ host }) => host === null) ?? null;
  if (await isServed({ options: { home }, stored })) return;
  await rememberRuns(dirname(home)).catch((error: unknown) => {
    // A program opened it meanwhile.
    if ((error as { readonly code?: string }).code !== 'busy') throw error;
  });
}

/**
 * Expands a short name such as `notes` to `collective/notes~0123456789abcdef`, if exactly one scope
 * matches.
 */
export async function expandScopeName(opened: MemoryAccess, scope: string): Promise<string> {
  const matches = (await opened.scopes()).filter((each) => each.startsWith(`collective/${scope}~`));
  return matches.length === 1 ? matches[0]! : scope;
}

/**
 * Resolves a scope to its full name. If `among` is given, throws unless the scope is in that list.
 * Otherwise throws unless it is a valid scope name.
 */
export async function findScope(
  opened: MemoryAccess,
  named: string | null,
  among?: readonly string[],
): Promise<string | null> {
  if (named === null) return null;
  const scope = await expandScopeName(opened, named);
  if (
    among === undefined
      ? /^(instance|agent|universal|collective\/[!-~]+)$/.test(scope)
      : among.includes(scope)
  ) {
    return scope;
  }
  const known = among ?? [...(await opened.scopes()), 'instance', 'agent', 'universal'];
  throw new ProblemError({
    kind: 'usage',
    what: `there is no scope ${scope} here${hint(scope, [...known])}`,
    next: 'skein memory scopes',
  });
}

/** Converts any error from opening or using a memory to a `ProblemError`. */
export function memoryFailure(error: unknown): ProblemError {
  if (error instanceof ProblemError) return error;
  const { name, message } = error as Error;
  return new ProblemError({
    kind: name === 'MemoryRefused' ? 'refused' : 'missing',
    what: message,
    next: '',
  });
}
