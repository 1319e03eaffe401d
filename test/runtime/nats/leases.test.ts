/** `skein lease` over NATS, between two state directories. */
import { once } from 'node:events';
import { copyFileSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { agent, defineContract, fleet, openHost, Type } from '../../../src/entry/index.ts';
import { opened } from '../../features/fleet/running-fleets.ts';
import { until } from '../../support/poll.ts';
import { runCommand } from '../../support/run-command.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { hasNats, NatsServer } from './server.ts';

const POLLING = { interval: 5 };
const Pay = defineContract('pay', Type.Null());

describe.skipIf(!hasNats)('with NATS, halts', { timeout: 120_000 }, () => {
  it('stop and resume a fleet in another state directory, which also stops while the NATS server is down', async () => {
    const server = await NatsServer.start();
    onTestFinished(() => server.stop());
    const nats = server.url;
    const east = join(temporaryDirectory('leases'), '.skein');
    const west = `${east}-west`;
    const lease = (action, home) => runCommand(home, 'lease', action, '--nats', nats);
    await (await openHost({ realm: 'shop', name: 'desk', home: east, nats, rooms: [] })).close();
    mkdirSync(west);
    expect((await lease('follow', west).ended).output).toContain('copy it from');
    copyFileSync(join(east, 'realm.seed'), join(west, 'realm.seed'));

    const follower = lease('follow', west);
    await until(() => follower.output.includes('no machine with this realm.seed'), POLLING);
    const primary = lease('serve', east);
    try {
      await until(() => follower.output.includes('lease active'), POLLING);
      let running = 0;
      const pay = async (_, { signal }) => {
        running += 1;
        await once(signal, 'abort');
        running -= 1;
        throw signal.reason;
      };
      const billing = await opened(
        fleet({ name: 'billing', agents: [agent('pay', { inputs: [Pay] }, pay)] }),
        { home: west },
      );
      await billing.send(Pay, null);
      await until(() => running === 1, POLLING);
      const halted = await runCommand(east, 'halt', '--json').ended;
      expect(halted.code, halted.output).toBe(0);
      expect(running, halted.output).toBe(0);
      await runCommand(east, 'resume', 'halt/1', '--yes').ended;
      await until(() => running === 1, POLLING);

      await server.kill();
      await until(() => running === 0, POLLING);
      await server.run();
      await until(() => running === 1, POLLING);
      const named = await runCommand(east, 'halt', 'agent/billing').ended;
      expect(named.code, named.output).toBe(0);
      await until(() => running === 0, POLLING);
    } finally {
      await Promise.all([follower.stop(), primary.stop()]);
    }
  });
});
