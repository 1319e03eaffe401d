/**
 * An agent that moves back and forth between two hosts that fail, while a third one goes on talking
 * to it.
 */
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { host as own } from '../../../src/core/contracts/index.ts';
import type { Directory } from '../../../src/core/ports/index.ts';
import { type Contract, type Envelope, makeEnvelope } from '../../../src/core/protocol/index.ts';
import { address, Loose, Order, type SmallHost, SmallWorld } from './world.ts';
import { scaled } from '../../seeds.ts';

const A = 'aaaaaaaaaaaa';
const B = 'bbbbbbbbbbbb';
const C = 'cccccccccccc';
const AGENT = 'agent:test/ann';
const MESSAGES = 40;

/** What every host sees at once, and hears of a little later. */
class Places implements Directory {
  readonly #world: SmallWorld;
  readonly #followers = new Set<() => void>();
  #host: string | null = null;
  epoch = 0;

  constructor(world: SmallWorld) {
    this.#world = world;
  }
  find(agent: string, done: Parameters<Directory['find']>[1]): void {
    this.#world.after(1, () =>
      done(null, this.#host === null ? null : { agent, host: this.#host, epoch: this.epoch }),
    );
  }
  follow(agent: string, since: number, onPlaced: Parameters<Directory['follow']>[2]): () => void {
    const look = (): void => {
      if (!this.#followers.has(look) || this.#host === null || this.epoch <= since) return;
      this.#followers.delete(look);
      onPlaced({ agent, host: this.#host, epoch: this.epoch });
    };
    this.#followers.add(look);
    this.#world.after(1, look);
    return () => void this.#followers.delete(look);
  }
  place(
    _agent: string,
    epoch: number,
    host: string | null,
    done: Parameters<Directory['place']>[3],
  ): void {
    expect(epoch).toBe(this.epoch);
    [this.#host, this.epoch] = [host, this.epoch + 1];
    for (const look of this.#followers) this.#world.after(20, look);
    this.#world.after(1, () => done(null, { ok: true, epoch: this.epoch }));
  }
}

/**
 * Answers how often a message was handled more than once. `forgets`: what the agent had stays
 * behind.
 */
function run(seed: number, lost: number, crash: number, forgets: boolean): number {
  const world = new SmallWorld(`moves ${seed}`);
  const directory = new Places(world);
  const [a, b, c] = [
    world.host(A, { directory }),
    world.host(B, { directory }),
    world.host(C, { directory }),
  ];
  c.react = ({ type, data }, out) => {
    if (type === Loose.type) {
      out.send({ contract: Order, data: data as never, audience: AGENT, subject: 'order' });
    }
  };
  world.pass(10);
  world.loss = { lost, doubled: lost / 2, delayMax: 300, crash };

  const again = (done: () => boolean, then: () => void): void =>
    done() ? then() : world.after(150, () => again(done, then));
  /** Until it is durably handled, whatever happens to the host meanwhile. */
  const told = <T>(host: SmallHost, contract: Contract<T>, data: T, then: () => void): void => {
    const id = world.say(host, Loose, { to: '', account: '', n: 0 }).id;
    const said = makeEnvelope(contract, data, {
      id,
      source: 'agent:test/a',
      time: world.now,
      subject: '',
      audience: address(host.name),
    });
    let heard = false;
    const offer = (): boolean => {
      const delivered = host.host?.deliver(said, (refusal) => void (heard ||= refusal === null));
      return (heard ||= delivered?.ok === false && delivered.refusal.reason === 'duplicate');
    };
    again(offer, then);
  };
  const handled = (host: SmallHost): own.Handled[] => {
    return [...host.records.values()]
      .filter(
        ({ actor, table, key }) => actor === 'host' && table === 'seen' && key.startsWith('@'),
      )
      .map(({ value }) => JSON.parse(value) as own.Handled);
  };
  const move = (from: SmallHost | null, to: SmallHost, then: () => void): void => {
    const adopt = (): void => {
      const since = directory.epoch + 1;
      const brought = from === null || forgets ? [] : handled(from);
      told(to, own.AdoptAgent, { agent: AGENT, since, handled: brought }, () =>
        directory.place(AGENT, directory.epoch, address(to.name), () => world.after(1500, then)),
      );
    };
    if (from === null) adopt();
    else told(from, own.ReleaseAgent, { agent: AGENT }, adopt);
  };
  let moves = 0;
  const onward = (from: SmallHost, to: SmallHost): void => {
    if ((moves += 1) < 12) move(from, to, () => onward(to, from));
  };
  move(null, a, () => onward(a, b));
  for (let n = 0; n < MESSAGES; n++) {
    world.after(n * 300, () => told(c, Loose, { to: A, account: `order/${n % 3}`, n }, () => {}));
  }
  world.pass(40_000);
  world.loss = { lost: 0, doubled: 0, delayMax: 1, crash: 0 };
  world.pass(400_000);
  expect(a.failed).toEqual([]);
  expect(b.failed).toEqual([]);
  expect(c.failed).toEqual([]);
  expect(c.table('peer-outbox')).toBe(0);
  const orders = new Map(
    world.sent
      .filter(({ type }) => type === Order.type)
      .map((one) => [one.id as string, one as Envelope<{ n: number }>]),
  );
  const done = [...a.handled, ...b.handled].flatMap((id) => orders.get(id)?.data.n ?? []);
  const dead = c
    .letters()
    .map(({ bytes }) => (JSON.parse(bytes!) as Envelope<{ n: number }>).data.n);
  for (let n = 0; n < MESSAGES; n++) {
    expect(done.includes(n) || dead.includes(n), `message ${n} is nowhere, seed ${seed}`).toBe(
      true,
    );
  }
  expect(done.length).toBeGreaterThan(MESSAGES / 2);
  return done.length - new Set(done).size;
}

it('a migrating agent handles every message once under loss, duplication, delays and crashes', () => {
  const share = fc.constantFrom(0, 0.2, 0.5);
  const once = (seed: number, lost: number, crash: number): void => {
    expect(run(seed, lost, crash, false), `seed ${seed}`).toBe(0);
  };
  fc.assert(fc.property(fc.nat(10_000), share, fc.constantFrom(0, 0.02, 0.05), once), {
    numRuns: scaled(8, 300),
    seed: 7,
  });
});

it('the exactly-once check fails if a migrating agent forgets which messages it has handled', () => {
  const twice = Array.from({ length: 10 }, (_, seed) => run(seed, 0.5, 0.02, true));
  expect(Math.max(...twice)).toBeGreaterThan(0);
});
