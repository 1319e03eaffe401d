/** `skein lease` over NATS, between the state directories of two shards. */
import { copyFileSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { aborted, TIMING, useShards } from '../../features/shards/fixture.ts';
import { runCommand } from '../../features/shards/command.ts';
import { until } from '../../support/poll.ts';
import { hasNats, NatsServer } from './server.ts';

const POLLING = { interval: 5 };

describe.skipIf(!hasNats)('with NATS, halts', { timeout: 120_000 }, () => {
  const fixture = useShards();

  it('stop and resume a shard in another state directory, which also stops while the NATS server is down', async () => {
    const server = await NatsServer.start();
    onTestFinished(() => server.stop());
    const [east, west, nats] = [fixture.home, `${fixture.home}-west`, server.url];
    const lease = (action, home) => runCommand(home, 'lease', action, '--nats', nats);
    const options = { nats, timing: { ...TIMING, leaseMs: 60_000 } };
    const desk = await fixture.shard('desk', options);
    mkdirSync(west);
    expect((await lease('follow', west).ended).output).toContain('copy it from');
    copyFileSync(join(east, 'realm.seed'), join(west, 'realm.seed'));

    const follower = lease('follow', west);
    await until(() => follower.output.includes('no machine with this realm.seed'), POLLING);
    const primary = lease('serve', east);
    try {
      await until(() => follower.output.includes('lease active'), POLLING);
      let [running, isDone] = [0, false];
      const pay = async ({ signal }) => {
        if (isDone) return 'paid';
        running += 1;
        await aborted(signal);
        running -= 1;
        throw signal.reason;
      };
      const billing = await fixture.shard('billing', { ...options, home: west, work: { pay } });
      const answer = desk.need('pay');
      await until(() => running === 1, POLLING);
      const halted = await runCommand(east, 'halt', '--json').ended;
      expect(halted.code, halted.output).toBe(0);
      expect(running, halted.output).toBe(0);
      isDone = true;
      await runCommand(east, 'resume', 'halt/1', '--yes').ended;
      expect(await answer).toMatchObject({ result: 'paid' });

      await server.kill();
      await until(() => !billing.active, POLLING);
      await server.run();
      await until(() => billing.active, POLLING);
      const named = await runCommand(east, 'halt', 'agent/billing').ended;
      expect(named.code, named.output).toBe(0);
      await until(() => !billing.active, POLLING);
      expect(desk.active).toBe(true);
    } finally {
      await Promise.all([follower.stop(), primary.stop()]);
    }
  });
});
