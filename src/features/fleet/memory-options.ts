/** The option `memory` of `fleet`. */
import { is, type OptionRule } from '../../core/kernel/index.ts';
import { rulesProblem } from '../memory/core/conflicts.ts';
import { aReranker, type Embeddings } from '../memory/embeddings.ts';
import type { MemoryOptions } from '../memory/index.ts';
import type { FleetMemoryOptions } from './types.ts';

/** `openMemory` checks the fields of a group when the fleet starts. */
export const aFleetMemory: OptionRule = is.shape<FleetMemoryOptions>({
  reranker: aReranker,
  onConflict: is.function,
  consensus: is.object,
  nats: (value, name) => (typeof value === 'string' ? is.text : is.object)(value, name),
  functional: is.listOf(is.string),
  conflicts: (value, name) =>
    is.object(value, name) ?? rulesProblem(value as Record<string, unknown>)?.replace(/^/, `"${name}": `) ?? null,
});

export function memoryOptionsOf(
  given: FleetMemoryOptions | undefined,
  embeddings: Embeddings | undefined,
): Partial<MemoryOptions> {
  const { conflicts, functional, ...options } = given ?? {};
  const config = { ...(conflicts && { conflicts }), ...(functional && { functional }) };
  return { ...options, config, ...(embeddings === undefined ? {} : { embeddings }) };
}
