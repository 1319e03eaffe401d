/**
 * Agents that move between hosts while others go on talking to them, whatever connects the hosts.
 */
import { Type } from 'typebox';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { type HostOptions, openHost, type OpenHost } from '../../../src/platform/open-host.ts';
import { host as own } from '../../../src/core/contracts/index.ts';
import type {
  Context,
  Effects,
  Actor,
  ActorInput,
  StoredRecord,
} from '../../../src/core/ports/index.ts';
import { defineContract } from '../../../src/core/protocol/index.ts';
import { REALM } from '../../runtime/bus/terms.ts';
import { until } from '../../support/poll.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const POLLING = { interval: 5 };
const AGENT = `agent:${REALM}/ann`;
const LINES = 10;
const closed = { additionalProperties: false } as const;
const Tell = defineContract(
  'test.intent.tell.v1',
  Type.Object({ from: Type.Integer(), count: Type.Integer() }, closed),
);
const Step = defineContract(
  'test.intent.step.v1',
  Type.Object({ line: Type.Integer(), n: Type.Integer() }, closed),
  {
    orderingKey: 'line',
  },
);
const Ping = defineContract('test.event.ping.v1', Type.Object({}, closed), {
  durability: 'ephemeral',
});
const HandOver = defineContract(
  'test.intent.hand-over.v1',
  Type.Object({ to: Type.String() }, closed),
);
const Memories = defineContract(
  'test.event.memories.v1',
  Type.Object({ steps: Type.Array(Type.Integer()) }, closed),
);

/**
 * Tells steps to an agent, wherever it is; keeps those that the agent was told here, and hands them
 * over when it moves.
 */
class Steps implements Actor {
  readonly name = 'steps';
  readonly recordVersion = 1;
  readonly contracts = [Tell, Step, Ping, HandOver, Memories];
  #steps: readonly number[] = [];
  #pings = 0;

  load(records: Iterable<StoredRecord>): void {
    for (const { value } of records) this.#steps = value as number[];
  }

  handle(input: ActorInput, _: Context, out: Effects): void {
    if (input.kind !== 'message') return;
    const { type, data } = input.envelope;
    if (type === Ping.type) {
      this.#pings += 1;
    } else if (type === Tell.type) {
      const { from, count } = data as { from: number; count: number };
      for (let n = from; n < from + count; n++) {
        out.send({
          contract: Step,
          data: { line: n % LINES, n },
          audience: AGENT,
          subject: 'step',
          idempotencyKey: `step/${n}`,
        });
      }
      if (count === 0) out.send({ contract: Ping, data: {}, audience: AGENT, subject: 'ping' });
    } else if (type === HandOver.type) {
      const { to } = data as { to: string };
      out.send({
        contract: Memories,
        data: { steps: [...this.#steps] },
        audience: to,
        subject: AGENT,
      });
      this.#keep([], out);
    } else if (type === Memories.type) {
      this.#keep((data as { steps: number[] }).steps, out);
    } else {
      this.#keep([...this.#steps, (data as { n: number }).n], out);
    }
  }

  query(): { readonly steps: readonly number[]; readonly pings: number } {
    return { steps: this.#steps, pings: this.#pings };
  }

  #keep(steps: readonly number[], out: Effects): void {
    this.#steps = steps;
    out.put('steps', AGENT, [...steps]);
  }
}

let home = '';
let place: Partial<HostOptions> = {};
const hosts = new Map<string, OpenHost>();

async function open(name: string): Promise<OpenHost> {
  const host = await openHost({ realm: REALM, name, home, rooms: [() => new Steps()], ...place });
  hosts.set(name, host);
  return host;
}

const known = (host: OpenHost) =>
  host.ask('steps', null) as ReturnType<Steps['query']> & Promise<ReturnType<Steps['query']>>;
const steps = async (host: OpenHost): Promise<readonly number[]> => (await known(host)).steps;

async function pendingCount(host: OpenHost): Promise<number> {
  const { peers } = (await host.ask(own.HOST_ACTOR, { kind: 'outbox' })) as {
    peers: readonly { pending: number }[];
  };
  return peers.reduce((sum, { pending }) => sum + pending, 0);
}

async function move(from: OpenHost, to: OpenHost): Promise<void> {
  const left = await from.release(AGENT);
  const before = await steps(from);
  await from.say(HandOver, { to: to.address });
  await until(async () => (await steps(to)).length === before.length, POLLING);
  await to.adopt(AGENT, left);
}

/** `where`: what hosts are opened with, beside one home. */
export function movesConformance(name: string, where: () => Partial<HostOptions>): void {
  describe(`an agent that moves ${name}`, () => {
    beforeEach(() => {
      home = temporaryDirectory('moves');
      place = where();
    });

    afterEach(async () => {
      for (const host of hosts.values()) await host.close();
      hosts.clear();
    });

    it('handles every message once and in order, even from senders with a stale location', async () => {
      const [a, b, c] = [await open('a'), await open('b'), await open('c')];
      await a.adopt(AGENT);
      for (const [from, to, n] of [
        [a, b, 0],
        [b, a, 200],
        [a, b, 400],
      ] as const) {
        await c.say(Tell, { from: n, count: 100 });
        await until(async () => (await steps(from)).length > n, POLLING);
        const moving = move(from, to);
        await c.say(Tell, { from: n + 100, count: 100 });
        await moving;
      }
      await until(async () => (await pendingCount(c)) === 0, POLLING);
      const had = await steps(b);
      expect(had.toSorted((x, y) => x - y)).toEqual(Array.from({ length: 600 }, (_, n) => n));
      for (let line = 0; line < LINES; line++) {
        const inLine = had.filter((n) => n % LINES === line);
        expect(inLine).toEqual(inLine.toSorted((x, y) => x - y));
      }
      // What somebody says again under the same key was done, though it was done elsewhere.
      await c.say(Tell, { from: 0, count: 50 });
      await until(async () => (await pendingCount(c)) === 0, POLLING);
      expect(await steps(b)).toHaveLength(600);
    });

    it('has non-durable messages forwarded to its new host too', async () => {
      const [a, b, c] = [await open('a'), await open('b'), await open('c')];
      await a.adopt(AGENT);
      await c.say(Tell, { from: 0, count: 0 });
      await until(async () => (await known(a)).pings === 1, POLLING);
      await move(a, b);
      await c.say(Tell, { from: 0, count: 0 }); // goes to a, which knows better
      await until(async () => (await known(b)).pings === 1, POLLING);
    });

    it('cannot be adopted from a live host, and is released by a restarted host that has lost it', async () => {
      const [a, b] = [await open('a'), await open('b')];
      await a.adopt(AGENT);
      await expect(b.adopt(AGENT)).rejects.toThrow(/is owned by .* call release\(\) there/);
      await a.close();
      hosts.delete('a');
      const { epoch } = await new Promise<{ epoch: number }>((resolve) =>
        b.directory!.find(AGENT, (_, found) => resolve(found!)),
      );
      await b.adopt(AGENT, { agent: AGENT, epoch, handled: [] }); // a person knows that a is gone
      const again = await open('a');
      expect(await again.ask(own.HOST_ACTOR, { kind: 'agents' })).toEqual({
        kind: 'agents',
        agents: [],
      });
      await again.say(Tell, { from: 0, count: 10 });
      await until(async () => (await steps(b)).length === 10, POLLING);
    });
  });
}
