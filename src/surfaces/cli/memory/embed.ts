/** `skein memory embed`: embeds the memories that have no vector yet. */
import { plural } from '../../../core/kernel/plural.ts';
import type { MemoryAccess } from '../../../features/memory/index.ts';
import type { Outcome } from '../../../platform/index.ts';
import type { Parsed } from '../../shared/flags.ts';
import type { ExitCode } from '../../shared/surface.ts';
import { clean } from '../../shared/terminal.ts';
import { done } from './outcomes.ts';
import type { PrintResult } from './output.ts';

// Works in steps, because a request to a program that has the memory open can time out.
const STEP_MS = 30_000;

/** Exits with 1 if a memory is left without a vector. */
export async function embed(
  opened: MemoryAccess,
  _words: readonly string[],
  _flags: Parsed,
  print: PrintResult,
): Promise<Outcome<ExitCode>> {
  let status = await opened.embed({ timeoutMs: STEP_MS });
  while (status.pending > 0 && status.error === null) {
    status = await opened.embed({ timeoutMs: STEP_MS });
  }
  const { model, embedded, pending, rejected, error } = status;
  print({ schema: 'skein.memory-embedded.v1', ...status }, () => [
    clean(`${memories(embedded)} embedded with ${model}`),
    ...(rejected === 0
      ? []
      : [`the model rejected ${memories(rejected)}, which recall finds by keywords only`]),
    ...(error === null
      ? []
      : [clean(`${error}; ${memories(pending)} left: run skein memory embed again to continue`)]),
  ]);
  return done(error === null && rejected === 0 ? 0 : 1);
}

function memories(count: number): string {
  return plural(count, 'memory', 'memories');
}
