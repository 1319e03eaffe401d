import { getServers, setServers } from 'node:dns/promises';
import { copyFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { openMemory } from '../../src/entry/index.ts';
import { nameServer } from '../features/memory/name-server.ts';
import { hasNats, NatsServer } from '../runtime/nats/server.ts';
import { until } from '../support/poll.ts';
import { temporaryDirectory } from '../support/temporary.ts';

describe.skipIf(!hasNats)('with NATS, memories on several machines', { timeout: 120_000 }, () => {
  let server;
  beforeAll(async () => void (server = await NatsServer.start()));
  afterAll(() => server.stop());

  /** Each memory has a home of its own, with the first one's realm key. */
  function machines(realm) {
    let first = null;
    return async (agent, options = {}) => {
      const home = options.home ?? temporaryDirectory('machine');
      if (first !== null && first !== home) {
        copyFileSync(join(first, 'realm.seed'), join(home, 'realm.seed'));
      }
      first ??= home;
      const memory = await openMemory({
        home,
        realm,
        agent: `agent:${realm}/${agent}`,
        nats: server.url,
        ...options,
      });
      onTestFinished(() => memory.close());
      return memory;
    };
  }

  it('sync live, reach a quorum while a majority is up, and fail clearly without one', async () => {
    const [open, home] = [machines('levels'), temporaryDirectory('machine')];
    const consistency = { read: 'quorum', write: 'quorum', timeoutMs: 30_000 };
    const [a, b, c] = [
      await open('support', { home, consistency }),
      await open('support', { consistency }),
      await open('support'),
    ];
    const first = await c.learn({ text: 'refunds take five days' });
    await until(() => a.get(first) !== null && b.get(first) !== null);
    await until(async () => new Set((await a.peers()).map(({ peer }) => peer)).size === 2);
    await c.close();
    const id = await a.learn({ text: 'the kettle leaks' });
    expect((await b.recall({ text: 'kettle' })).found).toMatchObject([{ id }]);
    await b.erase(first);
    await until(() => a.get(first) === null);

    await Promise.all([a.close(), b.close()]);
    const alone = await open('support', { home, consistency: { ...consistency, timeoutMs: 100 } });
    await expect(alone.learn({ text: 'nobody hears' })).rejects.toThrow(
      /write level "quorum" was not reached.* 1 of 3 replicas/,
    );
    await expect(alone.recall({ text: 'kettle' })).rejects.toMatchObject({ reason: 'unavailable' });
  });

  it("find a federation's founder through DNS", async () => {
    const open = machines('dns');
    const ann = await open('ann');
    const [dns, before] = [
      await nameServer('agents.internal', [`skein-host=${ann.identity.address}`]),
      getServers(),
    ];
    onTestFinished(() => (setServers(before), void dns.close()));
    setServers([dns.at]);
    const ben = await open('ben', { config: { discovery: { domain: 'agents.internal' } } });
    const { id, scope } = await ann.federate('project', [ben.agent]);
    await ben.join(id);
    const learned = await ann.learn({ text: 'the cache is warm', scope });
    expect((await ben.recall({ text: 'cache', after: learned })).found).toMatchObject([
      { id: learned },
    ]);
  });
});
