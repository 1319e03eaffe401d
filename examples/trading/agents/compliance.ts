/** Copies every execution to an archive. While the archive is down, they become dead letters and trading continues. */
import { agent, type Agent } from 'skein/fleet';
import { Execution } from '../contracts.ts';

/** It can be called twice for one execution; `orderId` tells the copies apart from new ones. */
export type Archive = (execution: Execution) => Promise<void>;

export function compliance(archive: Archive): Agent {
  return agent('compliance', { inputs: [Execution], maxAttempts: 3 }, (execution, ctx) =>
    ctx.step('archive', () => archive(execution)),
  );
}
