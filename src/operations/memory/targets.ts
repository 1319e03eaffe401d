/** Which memories of a state directory a request means, whether or not a program has them open. */
import { existsSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { hint } from '../../core/kernel/edit-distance.ts';
import {
  findHolder,
  listMemories,
  type MemoryAccess,
  type MemoryTarget,
  memoryTargets,
  storedGroup,
} from '../../features/memory/index.ts';
import { failure, ProblemError } from '../../platform/problem.ts';

/** What the result of a write says about the memory that it went to. */
export interface Destination {
  readonly host?: string;
  /** It is recalled only once the memory's consensus group agrees. */
  readonly proposed?: true;
}

/** Every memory, the one without a name first; or only the `named` one. A fleet's name selects its memory too. */
export function selectMemories(home: string, named: string | null): readonly MemoryTarget[] {
  const all = memoryTargets(home);
  if (named === null) return all;
  const names = all.flatMap(({ options }) => options.host ?? []);
  const host = [named, `fleet-${named}`].find((name) => names.includes(name));
  if (host !== undefined) return all.filter(({ options }) => options.host === host);
  const there = names.length === 0 ? '' : ` (named memories: ${names.join(', ')})`;
  throw failure(
    'usage',
    `there is no memory with the host name "${named}" in ${home}${hint(named, names)}${there}`,
    'skein status',
  );
}

/** The one memory that `action` is about. With `skipsPrograms`, the memory without a name is preferred to a program's own. */
export function chooseMemory(
  home: string,
  targets: readonly MemoryTarget[],
  action: string,
  skipsPrograms: boolean,
): MemoryTarget {
  // A fleet's memory is meant for its operator too.
  const candidates = skipsPrograms ? targets.filter((one) => one.options.host === undefined || isOfFleet(one)) : targets;
  if (candidates.length > 1 && candidates[0]!.options.host !== undefined) {
    const hosts = candidates.map(({ options }) => options.host);
    throw failure('usage', `${home} has several memories: ${hosts.join(', ')}`, `skein memory ${action} --host ${hosts[0]}`);
  }
  return candidates[0] ?? { options: { home }, stored: null };
}

export function destinationOf({ options }: MemoryTarget, writesUniversal: boolean): Destination {
  const isProposed = writesUniversal && storedGroup(options) !== null;
  return { ...(options.host === undefined ? {} : { host: options.host }), ...(isProposed ? { proposed: true } : {}) };
}

export function isOfFleet({ options }: MemoryTarget): boolean {
  return options.host?.startsWith('fleet-') === true;
}

/** Whether a program has it open. Another command does not count, because it will close it. */
export async function isServed({ options, stored }: MemoryTarget): Promise<boolean> {
  return stored !== null && stored.pid !== null && (await findHolder(options))?.brief === false;
}

/** Adds what the repository's runs have shown since. While a program has the memory open, that is left for a later request. */
export async function learnFromRuns(home: string): Promise<void> {
  if (basename(home) !== '.skein' || !existsSync(join(home, 'runs'))) return;
  const { learnLeftovers, rememberRuns } = await import('../../features/run/index.ts');
  await learnLeftovers(dirname(home));
  const stored = listMemories(home).find(({ host }) => host === null) ?? null;
  if (await isServed({ options: { home }, stored })) return;
  await rememberRuns(dirname(home)).catch((error: unknown) => {
    if ((error as { readonly code?: string }).code !== 'busy') throw error; // a program opened it meanwhile
  });
}

/** `notes` for `collective/notes~0123456789abcdef`, if only one scope has that name. */
export async function wholeScope(opened: MemoryAccess, scope: string): Promise<string> {
  const fitting = (await opened.scopes()).filter((each) => each.startsWith(`collective/${scope}~`));
  return fitting.length === 1 ? fitting[0]! : scope;
}

/** The whole name of a scope. It must be one of `among`, or else a name that a scope can have. */
export async function findScope(opened: MemoryAccess, named: string | null, among?: readonly string[]): Promise<string | null> {
  if (named === null) return null;
  const scope = await wholeScope(opened, named);
  if (among === undefined ? /^(instance|agent|universal|collective\/[!-~]+)$/.test(scope) : among.includes(scope)) return scope;
  const known = among ?? [...(await opened.scopes()), 'instance', 'agent', 'universal'];
  throw failure('usage', `there is no scope ${scope} here${hint(scope, [...known])}`, 'skein memory scopes');
}

/** The problem for any error from opening or using a memory. */
export function memoryFailure(error: unknown): ProblemError {
  if (error instanceof ProblemError) return error;
  const { name, message } = error as Error;
  return failure(name === 'MemoryRefused' ? 'refused' : 'missing', message, '');
}
