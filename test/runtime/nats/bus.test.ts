/** Every promise of a bus, between three hosts over a real server. */
import { afterAll, afterEach, beforeAll, beforeEach, describe, vi } from 'vitest';
import { PeerBus } from '../../../src/runtime/embedded/index.ts';
import { NatsClient, NatsLines } from '../../../src/runtime/nats/index.ts';
import { CHILD, crypto, HUB, member, nameOf, OTHER } from '../bus/terms.ts';
import { busConformance } from '../../core/ports/bus.ts';
import { busOfEnds, type EndOptions, type Opened } from '../../core/ports/ends-bench.ts';
import { hasNats, NatsServer } from './server.ts';

describe.skipIf(!hasNats)('the bus over NATS (needs nats-server)', () => {
  let server: NatsServer;
  let client: NatsClient;
  let realms = 0;
  beforeAll(async () => {
    server = await NatsServer.start();
    client = await NatsClient.open(server.url);
  });
  afterAll(async () => {
    await client.close();
    await server.stop();
  });

  const hosts = (options: EndOptions): Opened => {
    const shared = { client, realm: `r${(realms += 1)}`, secret: new Uint8Array(32), crypto };
    const ends = [HUB, CHILD, OTHER].map((host) => {
      const lines = new NatsLines({ ...shared, host });
      return {
        name: nameOf(host),
        bus: new PeerBus({ ...options, identity: member(host).identity, lines }),
      };
    });
    return {
      ends,
      close: async () => void (await Promise.all(ends.map(({ bus }) => bus.close()))),
    };
  };
  const buses = busOfEnds(hosts);
  beforeEach(
    () =>
      void vi.useFakeTimers({
        toFake: ['setTimeout', 'clearTimeout', 'setInterval', 'clearInterval'],
      }),
  );
  afterEach(async () => {
    await buses.dispose();
    vi.useRealTimers();
  });
  busConformance('NATS', buses.make);
});
