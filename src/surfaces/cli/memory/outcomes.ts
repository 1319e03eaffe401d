/** What the memory subcommands share: outcomes, ids and scope names. */
import type { MemoryAccess } from '../../../features/memory/index.ts';
import type { Outcome, Problem } from '../../../platform/index.ts';
import { type Parsed, usage } from '../../shared/flags.ts';
import { hint } from '../../shared/nearest.ts';
import type { ExitCode } from '../../shared/surface.ts';
import { wholeScope } from './encryption.ts';
import { type Target, withMemory } from './targets.ts';
import { clean } from '../../shared/terminal.ts';

export const DAY_MS = 86_400_000;

/** As `recall` and `learn` print it. */
export const ID = /^[0-9a-f]{16}\.[0-9a-z]{1,7}$/;

export function done(value: ExitCode): Outcome<ExitCode> {
  return { ok: true, value };
}

export function refused({ message }: { readonly message: string }): Outcome<never> {
  return { ok: false, problem: { kind: 'refused', what: message, details: [], next: '' } };
}

export function problemOf({ name, message }: Error): Problem {
  return { kind: name === 'MemoryRefused' ? 'refused' : 'missing', what: message, details: [], next: '' };
}

export function tryWith<T>(target: Target, use: (opened: MemoryAccess) => Promise<Outcome<T>>): Promise<Outcome<T>> {
  return withMemory(target, use).catch((error: unknown) => ({ ok: false, problem: problemOf(error as Error) }));
}

export function noMemory(id: string): Outcome<never> {
  return usage(`there is no memory ${id} here`, 'skein memory recall WORDS');
}

export function noId(text: string): Outcome<never> {
  return usage(`"${text}" is not a memory id`, 'skein memory recall WORDS');
}

/** By its whole name; null where none was named. `among`: one of these, or any that there may be. */
export async function scopeOf(
  opened: MemoryAccess,
  flags: Parsed,
  among?: readonly string[],
): Promise<string | null | Outcome<never>> {
  const named = flags.text('scope');
  if (named === null) return null;
  const scope = await wholeScope(opened, named);
  if (among === undefined ? /^(instance|agent|universal|collective\/[!-~]+)$/.test(scope) : among.includes(scope)) return scope;
  const known = among ?? [...(await opened.scopes()), 'instance', 'agent', 'universal'];
  return usage(`there is no scope ${scope} here${hint(scope, [...known])}`, 'skein memory scopes');
}

/** `agent:memory/ann` is ann to people. */
export function nameOf(author: string): string {
  return clean(author.slice(author.indexOf('/') + 1));
}
