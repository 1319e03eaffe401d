/** Fleets on a real host in a temporary state directory, closed after each test. */
import { setTimeout as sleep } from 'node:timers/promises';
import { onTestFinished } from 'vitest';
import { fleet } from '../../../../src/features/fleet/definition.ts';
import type { FleetOptions, RunningFleet } from '../../../../src/features/fleet/types.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';

export function flowHome(): {
  home: string;
  open: (options: Omit<FleetOptions, 'name'>, openOptions?: object) => Promise<RunningFleet>;
} {
  const home = temporaryDirectory('durable');
  const flows: RunningFleet[] = [];
  onTestFinished(async () => {
    await Promise.all(flows.map((flow) => flow.close()));
  });
  return {
    home,
    async open(options, openOptions) {
      flows.push(await fleet({ name: 'test', ...options }).open({ home, ...openOptions }));
      return flows.at(-1)!;
    },
  };
}

/** Resolves once this many handlers of the flow are suspended. */
export async function suspended(flow: RunningFleet, count = 1): Promise<void> {
  while ((await flow.status()).agents.reduce((sum, one) => sum + one.suspended, 0) !== count) {
    await sleep(2);
  }
}
