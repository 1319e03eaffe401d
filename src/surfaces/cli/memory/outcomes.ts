/** The results, errors and id format that the memory subcommands share. */
import type { MemoryAccess } from '../../../features/memory/index.ts';
import { memoryFailure } from '../../../operations/memory/targets.ts';
import type { Outcome } from '../../../platform/index.ts';
import { usage } from '../../shared/flags.ts';
import type { ExitCode } from '../../shared/surface.ts';
import { type Target, withMemory } from './targets.ts';
import { clean } from '../../shared/terminal.ts';

export const DAY_MS = 86_400_000;

/** A memory id, as `recall` and `learn` print it. */
export const MEMORY_ID = /^[0-9a-f]{16}\.[0-9a-z]{1,7}$/;

export function done(value: ExitCode): Outcome<ExitCode> {
  return { ok: true, value };
}

export function refused({ message }: { readonly message: string }): Outcome<never> {
  return { ok: false, problem: { kind: 'refused', what: message, details: [], next: '' } };
}

export function tryWithMemory<T>(
  target: Target,
  use: (opened: MemoryAccess) => Promise<Outcome<T>>,
): Promise<Outcome<T>> {
  return withMemory(target, use).catch((error: unknown) => ({
    ok: false,
    problem: memoryFailure(error).problem,
  }));
}

export function memoryNotFound(id: string): Outcome<never> {
  return usage(`there is no memory ${id} here`, 'skein memory recall WORDS');
}

export function invalidMemoryId(text: string): Outcome<never> {
  return usage(`"${text}" is not a memory id`, 'skein memory recall WORDS');
}

/** Shortens the address `agent:memory/ann` to `ann`. */
export function authorName(author: string): string {
  return clean(author.slice(author.indexOf('/') + 1));
}
