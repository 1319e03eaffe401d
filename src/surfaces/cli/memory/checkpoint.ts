/**
 * `skein memory checkpoint`: prints a signed digest of a scope's state, or compares this replica
 * with another replica's digest.
 */
import type { MemoryOptions } from '../../../features/memory/index.ts';
import { ProblemError } from '../../../platform/problem.ts';
import { type Parsed, usage } from '../../shared/flags.ts';
import type { ExitCode } from '../../shared/surface.ts';
import { symbol } from '../../shared/terminal.ts';
import type { PrintResult } from './output.ts';

const COMPARISON_TEXTS = {
  same: 'this replica matches the checkpoint exactly',
  'other-state':
    'the replicas have the same operations but different state: one was modified outside Skein or is corrupt',
  'other-frontier':
    'the replicas have different operations: sync them, then compare a new checkpoint',
  forged: 'invalid checkpoint: it is for another scope, or its signature does not match',
} as const;

export async function checkpoint(
  options: MemoryOptions,
  [given]: readonly string[],
  flags: Parsed,
  print: PrintResult,
): Promise<ExitCode> {
  const { compareWithCheckpoint, memoryCheckpoint, personAgent } =
    await import('../../../features/memory/index.ts');
  const scope = flags.text('scope') ?? personAgent().replace(/^agent:[^/]+/, 'agent');
  const noSuchScope = usage(`there is no scope ${scope} here`, 'skein memory scopes').problem;
  if (given === undefined) {
    const encoded = await memoryCheckpoint(options, scope);
    if (encoded === null) throw new ProblemError(noSuchScope);
    // A checkpoint that starts with `-` would be mistaken for a flag when it is passed back. In
    // base64, `+` decodes to the same value.
    const printed = encoded.replace(/^-/, '+');
    return print({ schema: 'skein.memory-checkpoint.v1', scope, checkpoint: printed }, () => [
      printed,
    ]);
  }
  const comparison = await compareWithCheckpoint(options, scope, given);
  if (comparison === null) throw new ProblemError(noSuchScope);
  print({ schema: 'skein.memory-compared.v1', scope, found: comparison }, (style) => [
    `${symbol(style, comparison === 'same' ? 'success' : 'refused')} ${COMPARISON_TEXTS[comparison]}`,
  ]);
  return comparison === 'same' ? 0 : 1;
}
