import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { agent, defineContract, fleet, NonRetryableError, Type } from '../../src/entry/index.ts';
import { skein } from '../cluster/control-fleet.ts';
import { newHome } from '../features/fleet/running-fleets.ts';
import { conformsAsDeployment } from './conformance.ts';

async function start(definition) {
  const cwd = newHome();
  const home = join(cwd, '.skein');
  const app = await definition.open({ home });
  onTestFinished(() => app.close());
  return { app, cwd, home };
}

describe('a state directory as a deployment', () => {
  conformsAsDeployment('directory', start);

  it('shows a fleet with its memory and shard as one fleet', async () => {
    const Quote = defineContract('desk.intent.quote.v1', Type.Object({}), {
      result: Type.String(),
    });
    const clerk = agent('clerk', { offers: [Quote] }, () =>
      Promise.reject(new NonRetryableError('no price')),
    );
    const { app, cwd } = await start(fleet({ name: 'desk', agents: [clerk] }));
    await app.send(Quote, {});
    const status = async () =>
      (await skein({ directory: cwd }, ['status'], { terminal: true })).stdout;
    await expect.poll(status).toContain('fleet desk: 1 dead letter');
    expect(await status()).toMatch(/--run fleet\/desk\n\n1 fleet /);
    expect(await status()).not.toMatch(/flow|shard|memories|host/);
  });
});
