/**
 * A flow on a simulated host that dies between any two steps, whose agents fail, and a till on
 * another one that dies as well and says to it, over a network that loses, doubles and delays, what
 * is asked for. Each message before an agent comes to one end: it is done, and what it led to is
 * there once, or it is a dead letter. SKEIN_SEEDS raises the number of seeds.
 */
import { expect, it } from 'vitest';
import type {
  AgentPayload,
  FlowAgent,
  Completed,
} from '../../../../src/features/fleet/engine/core/index.ts';
import { FlowActor } from '../../../../src/features/fleet/engine/core/flow-actor.ts';
import type { ActivityOutcome, Actor } from '../../../../src/core/ports/index.ts';
import {
  type ActivityStep,
  type Scenario,
  type SimActivity,
  SimNetwork,
  simulate,
  type Simulation,
  type SimulationResult,
} from '../../../../src/runtime/simulation/index.ts';
import { describeRun } from '../../../runtime/simulation/describe-run.ts';
import { changed, type Data, of, Place, Till } from './simulated.ts';

const SEEDS = Math.ceil(Number(process.env['SKEIN_SEEDS'] ?? 300) / 15);
const COUNT = 24;
const [SHOP, TILL] = ['aaaaaaaaaaaa', 'bbbbbbbbbbbb'];
const addressOf = (host: string): string => `host:test/${host}`;

const [Asked, Priced, Billed] = [
  of('shop.event.asked.v1'),
  of('shop.event.priced.v1'),
  of('shop.event.billed.v1'),
];

const limits = {
  order: 'key',
  kind: 'idempotent',
  concurrency: 2,
  waitingMax: 500,
  timeoutMs: 20_000,
  scopes: [],
} as const;
const retry = { baseMs: 50, capMs: 2_000, triesMax: 3 };
const AGENTS: readonly FlowAgent[] = [
  { name: 'price', inputs: [Asked], outputs: [Priced], ...limits, retry },
  { name: 'guess', inputs: [Asked], outputs: [Priced], ...limits, retry, kind: 'once' },
  { name: 'bill', inputs: [Priced], outputs: [Billed], ...limits, retry },
];

/** Passes on what it received. */
const worker = (name: string, to: string): SimActivity<AgentPayload, Completed> => ({
  orphan: true,
  *run({ message }, { random }): Generator<ActivityStep, ActivityOutcome<Completed>, void> {
    yield { at: 'asking', wait: random.below(300) };
    yield { at: 'asked', wait: random.below(10) };
    const data = message.data as unknown as Data;
    const by = name === 'bill' ? data.by : name;
    return {
      status: 'done',
      value: { said: [{ type: to, data: { ...data, by } }] },
    };
  },
});

class Shop implements Scenario {
  readonly #simulation: Simulation;
  readonly #shop: Place;
  readonly #till: Place;
  constructor(simulation: Simulation, plant: (actor: Actor) => Actor) {
    this.#simulation = simulation;
    const table = new Map<string, SimActivity>([
      ['flow.price', worker('price', Priced.type)],
      ['flow.guess', worker('guess', Priced.type)],
      ['flow.bill', worker('bill', Billed.type)],
    ]);
    const { timeline, random } = simulation;
    const network = new SimNetwork({
      timeline,
      random: random.stream('network'),
      faults: () => simulation.faults,
    });
    const options = {
      agents: AGENTS,
      inputs: [Asked],
      outputs: [Billed],
      address: addressOf(SHOP),
      until: Billed,
    };
    const actors = [(): Actor => plant(new FlowActor(options))];
    this.#shop = new Place({
      simulation,
      host: SHOP,
      table,
      actors,
      bus: network.port(addressOf(SHOP)),
    });
    this.#till = new Place({
      simulation,
      host: TILL,
      table: new Map(),
      actors: [
        () => new Till({ count: COUNT, items: 3, asked: Asked, to: addressOf(SHOP), everyMs: 200 }),
      ],
      bus: network.port(addressOf(TILL)),
    });
  }

  calm(): void {
    this.#shop.host.start();
    this.#till.host.start();
  }

  settled(): boolean {
    const [told] = this.#till.table('till', 'next');
    const isQuiet = [this.#shop, this.#till].every(({ host }) => host.alive && host.idle);
    return (
      isQuiet &&
      told === COUNT &&
      this.#till.count('host', 'peer-outbox') + this.#shop.count('flow', 'item') === 0
    );
  }

  end(): void {
    const ends = new Map<string, string[]>();
    const note = (agent: string, { n }: Data, what: string): void =>
      void ends.set(`${agent} ${n}`, [...(ends.get(`${agent} ${n}`) ?? []), what]);
    const billed = (this.#shop.cold('flow', 'output') as { message: { data: Data } }[]).map(
      ({ message }) => message.data,
    );
    for (const data of billed) note(data.by, data, 'billed');
    for (const { agent, data } of this.#shop.letters()) {
      note(agent === 'bill' ? data.by : agent, data, `given up by ${agent}`);
    }
    // What the till gave up may have arrived all the same: it lost every answer.
    const unheard = new Set(this.#till.letters().map(({ data }) => data.n));
    const reportViolation = (what: string, detail: string): void =>
      this.#simulation.violation(what, detail);
    for (let n = 0; n < COUNT; n++) {
      for (const agent of ['price', 'guess']) {
        const found = ends.get(`${agent} ${n}`) ?? [];
        if (found.length === 0 && !unheard.has(n)) {
          reportViolation('lost', `${n} came to no end at ${agent}`);
        }
        if (found.length > 1) {
          reportViolation(
            'doubled',
            `${n} came to ${found.length} ends at ${agent}: ${found.join(', ')}`,
          );
        }
      }
    }
    for (const item of ['i0', 'i1', 'i2']) {
      for (const by of ['price', 'guess']) {
        const seen = billed.filter((one) => one.item === item && one.by === by).map(({ n }) => n);
        if (seen.some((n, at) => n < (seen[at - 1] ?? 0))) {
          reportViolation('order', `${item} by ${by} went out as ${seen.join(', ')}`);
        }
      }
    }
  }
}

const run = (seed: number, plant: (actor: Actor) => Actor = (actor) => actor): SimulationResult => {
  const faults = { drop: [0, 0.05, 0.3][seed % 3]!, reorder: [0, 0.2][seed % 2]!, damage: 0 };
  const options = { seed: `flow ${seed}`, faults, storm: 60_000, quiet: 900_000, afterglow: 1_000 };
  return simulate(options, (simulation) => new Shop(simulation, plant));
};

it('each queued message gets exactly one outcome, in key order, under random host crashes', () => {
  const results = Array.from({ length: SEEDS }, (_, seed) => run(seed));
  const broken = results.filter(({ violations }) => violations.length > 0);
  expect(broken.length, broken.slice(0, 3).map(describeRun).join('\n\n')).toBe(0);
  expect(results.reduce((sum, { crashes }) => sum + crashes, 0)).toBeGreaterThan(SEEDS / 2);
});

it.each<[string, string, (actor: Actor) => Actor]>([
  [
    'forgets that a message was done',
    'doubled',
    (actor) =>
      changed(actor, {
        handle: (next) => (input, context, out) =>
          next(input, context, {
            ...out,
            put: (table, key, value) =>
              ['item', 'payload'].includes(table) && value === null
                ? undefined
                : out.put(table, key, value),
          }),
      }),
  ],
  [
    'does not persist a queued message',
    'lost',
    (actor) =>
      changed(actor, {
        handle: (next) => (input, context, out) =>
          next(input, context, {
            ...out,
            put: (table, key, value) =>
              table === 'item' && (value as { running?: boolean } | null)?.running === false
                ? undefined
                : out.put(table, key, value),
          }),
      }),
  ],
])('the checker detects a flow that %s', (_, checker, plant) => {
  for (let seed = 0; seed < 100; seed++) {
    if (run(seed, plant).violations.some((one) => one.checker === checker)) return;
  }
  expect.fail(`100 seeds, and nothing was ${checker}`);
});
