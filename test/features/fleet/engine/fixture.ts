/** Flows on a real host in a temporary state directory, closed after each test. */
import { setTimeout as sleep } from 'node:timers/promises';
import { onTestFinished } from 'vitest';
import { openFlow } from '../../../../src/features/fleet/definition.ts';
import type { Flow, FlowOptions } from '../../../../src/features/fleet/engine/index.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';

export function flowHome(): { home: string; open: (options: Omit<FlowOptions, 'name'>) => Promise<Flow> } {
  const home = temporaryDirectory('durable');
  const flows: Flow[] = [];
  onTestFinished(async () => {
    await Promise.all(flows.map((flow) => flow.close()));
  });
  return {
    home,
    async open(options) {
      flows.push(await openFlow({ name: 'test', home, ...options }));
      return flows.at(-1)!;
    },
  };
}

/** Resolves once this many handlers of the flow are suspended. */
export async function suspended(flow: Flow, count = 1): Promise<void> {
  while ((await flow.status()).agents.reduce((sum, one) => sum + one.suspended, 0) !== count) await sleep(2);
}
