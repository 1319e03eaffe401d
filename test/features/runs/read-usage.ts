import type { work } from '../../../src/features/runs/contracts/index.ts';
import { type Usage, usageReader } from '../../../src/features/runs/agents/io/usage.ts';

/** Reads a whole recorded stream. */
export function readUsage(kind: work.AgentSpec['usage'], stream: string): Usage {
  const reader = usageReader(kind);
  for (const line of stream.split('\n')) reader.feed(line);
  return reader.usage();
}
