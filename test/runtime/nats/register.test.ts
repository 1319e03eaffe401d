/**
 * The register and the directory of several machines, against what the ports promise and over a
 * server that is away for a while.
 */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { registerDirectory } from '../../../src/core/host/index.ts';
import type { RegisterChange } from '../../../src/core/ports/index.ts';
import { NatsClient, NatsRegister } from '../../../src/runtime/nats/index.ts';
import { crypto } from '../bus/terms.ts';
import { directoryConformance } from '../../core/ports/directory.ts';
import { read, type RegisterBench, registerConformance, swap } from '../../core/ports/register.ts';
import { hasNats, NatsServer } from './server.ts';

describe.skipIf(!hasNats)('the coordination store over NATS (needs nats-server)', () => {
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

  /** The server went away, or came back. */
  const nextConnectionChange = (): Promise<void> =>
    new Promise((resolve) => {
      const end = client.follow(() => resolve(end()));
    });

  const registers = (): RegisterBench => {
    const shared = {
      client,
      realm: `r${(realms += 1)}`,
      secret: new Uint8Array(32),
      owner: 'test',
      crypto,
    };
    const opened: NatsRegister[] = [];
    return {
      client() {
        const register = new NatsRegister(shared);
        opened.push(register);
        return register;
      },
      wait: (promise) => promise,
      async settle() {
        await new Promise((resolve) => setImmediate(resolve)); // a watch first tells what is known
        for (const register of opened) await register.refresh();
      },
      dispose: () => opened.forEach((register) => register.close()),
    };
  };
  registerConformance('NATS', registers);
  directoryConformance('a register in NATS', () => {
    const bench = registers();
    return { ...bench, client: () => registerDirectory(bench.client()) };
  });

  it('reuses the capacity of deleted keys and reports when it is full', async () => {
    const register = new NatsRegister({
      client,
      realm: 'small',
      secret: new Uint8Array(32),
      owner: 'test',
      crypto,
      keysMax: 5,
    });
    register.watch('', () => {}); // as every host does, for who belongs
    const revisions: number[] = [];
    for (let n = 0; n < 12; n++) {
      const made = await swap(register, `k${n}`, 0, 'value');
      if (!made.ok) return expect.unreachable();
      const gone = await swap(register, `k${n}`, made.revision, null);
      if (gone.ok) revisions.push(made.revision, gone.revision);
      await register.refresh();
    }
    expect(revisions).toEqual(revisions.toSorted((a, b) => a - b));
    const full = Array.from({ length: 6 }, (_, n) => swap(register, `v${n}`, 0, 'value'));
    await expect(Promise.all(full)).rejects.toMatchObject({
      code: 'full',
      message: expect.stringContaining('delete some'),
    });
    register.close();
  });

  it('keeps acknowledged writes and watchers across a server crash', async () => {
    const bench = registers();
    const [a, b] = [bench.client(), bench.client()];
    const told: RegisterChange[] = [];
    b.watch('lead', (change) => told.push(change));
    const before = await swap(a, 'lead', 0, 'before');
    await bench.settle();
    await Promise.all([nextConnectionChange(), server.kill()]);
    await expect(read(a, 'lead')).rejects.toMatchObject({
      code: 'unavailable',
      message: expect.stringContaining('is unreachable'),
    });
    await Promise.all([nextConnectionChange(), server.run()]);
    expect(await read(a, 'lead')).toMatchObject({ value: 'before' });
    const after = await swap(a, 'lead', before.ok ? before.revision : 0, 'after');
    expect(after.ok && before.ok && after.revision > before.revision).toBe(true);
    await bench.settle();
    expect(told.map(({ value }) => value)).toEqual(['before', 'after']);
    bench.dispose();
  });
});
