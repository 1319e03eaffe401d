import { describe, expect, it } from 'vitest';
import { host as own } from '../../../src/core/contracts/index.ts';
import { messageIdentityKey } from '../../../src/core/protocol/index.ts';
import { address, Order, type SmallHost, SmallWorld } from './world.ts';

const A = 'aaaaaaaaaaaa';
const B = 'bbbbbbbbbbbb';
const HOUR = 3_600_000;
const DAY = 24 * HOUR;

function start(options = {}) {
  const world = new SmallWorld();
  const a = world.host(A, options);
  world.pass(10);
  const order = (n: number, over = {}) =>
    world.say(
      a,
      Order,
      { to: B, account: 'x', n },
      { idempotencyKey: `invoice-${n}`, ttl: 1000, ...over },
    );
  const seen: number[] = [];
  a.react = (envelope) => void seen.push((envelope.data as { n: number }).n);
  const pay = (...numbers: number[]) => {
    const told = numbers.map((n) => a.tell(order(n)));
    world.pass(100);
    return told.map(({ result }) => (result as { took: number } | undefined)?.took);
  };
  const restart = () => {
    a.crash(1);
    world.pass(100);
  };
  return { world, a, order, seen, pay, restart };
}

const range = (count: number, from = 0) => Array.from({ length: count }, (_, n) => from + n);

/** A key as store layout 3 has it. */
function storeLegacy(host: SmallHost, number: number, value: object): void {
  const key = String(number).padStart(16, '0');
  host.records.set(`host/dedupe/${key}`, {
    actor: 'host',
    table: 'dedupe',
    key,
    version: 1,
    value: JSON.stringify(value),
  });
}

describe('idempotency keys', () => {
  it('have no limit, and a key that left the cache still returns the first answer', () => {
    const { pay, seen } = start({ idempotencyKeysMax: 16 });
    expect(pay(...range(200))).toEqual(range(200));
    expect(pay(...range(200))).toEqual(range(200));
    expect(seen).toEqual(range(200));
  });

  it('are looked up in one read for messages that arrive together, which keep their order', () => {
    const { a, pay, seen, restart } = start();
    pay(1, 2);
    expect(a.reads).toEqual([]); // a new store has no keys that the cache lacks
    restart();
    pay(2);
    a.reads.length = 0;
    expect(pay(5, 1, 4, 2, 4, 3)).toEqual([5, 1, 4, 2, 4, 3]);
    expect(seen).toEqual([1, 2, 5, 4, 3]);
    expect(a.reads.flat()).toHaveLength(1);
  });

  it('are neither loaded at a restart nor readable in the store', () => {
    const { a, pay, restart } = start();
    pay(...range(50));
    restart();
    expect(a.reads.flat().filter(({ table }) => table !== 'dead')).toEqual([]);
    const stored = [...a.records.values()].filter(({ actor }) => actor === 'host');
    expect(stored.filter(({ table }) => table === 'seen')).toHaveLength(50);
    expect(JSON.stringify(stored)).not.toContain('invoice');
  });

  it('are valid for a day, and are then deleted page by page', () => {
    const { world, a, pay, seen, restart } = start();
    pay(...range(1200));
    world.pass(DAY - HOUR);
    pay(7, 5000);
    expect(seen.slice(1200)).toEqual([5000]);
    restart();
    world.pass(2 * HOUR);
    a.reads.length = 0;
    pay(7);
    expect(seen.slice(1200)).toEqual([5000, 7]);
    expect(a.table('seen')).toBe(2);
    expect(a.reads.flat().filter((query) => 'limit' in query)).toHaveLength(3);
    restart();
    pay(7, 5000);
    expect(seen).toHaveLength(1202);
  });

  it('from store layout 3 still deduplicate after migration', () => {
    const { world, a, order, pay, seen, restart } = start();
    const until = world.now + HOUR;
    for (const n of range(1500)) {
      storeLegacy(a, n, {
        key: messageIdentityKey(Order, order(n)),
        until,
        result: `{"took":${-n - 1}}`,
      });
    }
    storeLegacy(a, 1500, { key: messageIdentityKey(Order, order(1500)), until });
    storeLegacy(a, 1501, { key: messageIdentityKey(Order, order(1501)), until: world.now });
    restart();
    expect(a.table('dedupe')).toBe(0);
    expect(a.table('seen')).toBe(1501);
    restart();
    expect(pay(0, 1499, 1500, 1501)).toEqual([-1, -1500, undefined, 1501]);
    expect(seen).toEqual([1501]);
    world.pass(HOUR);
    expect(pay(0, 1500)).toEqual([0, 1500]);
  });

  it('of an agent are listed in pages after a restart, and stay valid on the host that adopts it', () => {
    const { world, a, order, restart } = start();
    const b = world.host(B);
    const agent = 'agent:test/clerk';
    const adopt = (host: SmallHost, handled: readonly own.Handled[]) => {
      host.tell(
        world.say(host, own.AdoptAgent as never, { agent, since: 0, handled } as never, {
          audience: address(host.name),
        }),
      );
      world.pass(20);
    };
    adopt(a, []);
    for (const n of range(100)) a.tell(order(n, { audience: agent }));
    world.pass(100);
    restart();
    const pages: number[] = [];
    for (let after: string | null = null; pages.at(-1) !== 0;) {
      let handled: readonly own.Handled[] = [];
      const done = (answer: unknown) => void ({ handled } = answer as { handled: own.Handled[] });
      a.host!.query('host', { kind: 'handled', agent, after }, done, expect.unreachable);
      world.pass(20);
      adopt(b, handled);
      pages.push(handled.length);
      after = handled.at(-1)?.key ?? null;
    }
    expect(pages).toEqual([64, 36, 0]);
    b.crash(1);
    world.pass(20);
    const told = [99, 100].map((n) => b.tell(order(n, { audience: agent })));
    world.pass(20);
    expect(told.map(({ result }) => result)).toEqual([{ took: 99 }, { took: 100 }]);
    expect(b.handled).toHaveLength(1);
  });
});
