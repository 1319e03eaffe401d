/**
 * A flow on a simulated host that dies between any two steps, and an agent of it with a next
 * version. A good one takes over, one that fails is rolled back and never called again, and whoever
 * waits for the agent sees nothing of either. SKEIN_SEEDS raises the number of seeds.
 */
import { expect, it } from 'vitest';
import type {
  AgentPayload,
  FlowAgent,
  Release,
  Completed,
} from '../../../../src/features/fleet/engine/core/index.ts';
import { FlowActor } from '../../../../src/features/fleet/engine/core/flow-actor.ts';
import type { ActivityOutcome, Actor } from '../../../../src/core/ports/index.ts';
import {
  type ActivityStep,
  type Scenario,
  type SimActivity,
  simulate,
  type Simulation,
  type SimulationResult,
  SimNetwork,
} from '../../../../src/runtime/simulation/index.ts';
import { describeRun } from '../../../runtime/simulation/describe-run.ts';
import { changed, type Data, of, Place, Till } from './simulated.ts';

// One of each kind of storm.
const SEEDS = Math.max(3, Math.ceil(Number(process.env['SKEIN_SEEDS'] ?? 300) / 100));
const [COUNT, ITEMS] = [600, 40];
const [SHOP, TILL] = ['host:test/aaaaaaaaaaaa', 'host:test/bbbbbbbbbbbb'];
const [Asked, Billed] = [of('shop.event.asked.v1'), of('shop.event.billed.v1')];
const VERSION = '2 abcd';
const agent: FlowAgent = {
  name: 'bill',
  inputs: [Asked],
  outputs: [Billed],
  order: 'key',
  kind: 'idempotent',
  concurrency: 8,
  waitingMax: 1_000,
  timeoutMs: 20_000,
  scopes: [],
  retry: { baseMs: 20, capMs: 200, triesMax: 6 },
  canary: { version: VERSION, share: 50, costMax: 50_000 },
};

interface StartedAttempt {
  readonly item: string;
  readonly n: number;
  readonly isNext: boolean;
}

class Shop implements Scenario {
  readonly #simulation: Simulation;
  readonly #shop: Place;
  readonly #till: Place;
  readonly #isGood: boolean;
  readonly #begun: StartedAttempt[] = [];
  /** When it was rolled back for the first time, whatever the flow remembers of it. */
  #overSince: number | null = null;

  constructor(simulation: Simulation, isGood: boolean, plant: (actor: Actor) => Actor) {
    this.#simulation = simulation;
    this.#isGood = isGood;
    const { timeline, random } = simulation;
    const network = new SimNetwork({
      timeline,
      random: random.stream('network'),
      faults: () => simulation.faults,
    });
    const flow = {
      agents: [agent],
      inputs: [Asked],
      outputs: [Billed],
      address: SHOP,
      until: null,
    };
    const table = new Map<string, SimActivity>([['flow.bill', this.#worker()]]);
    const actors = [(): Actor => plant(new FlowActor(flow))];
    this.#shop = new Place({
      simulation,
      host: SHOP.slice(-12),
      table,
      actors,
      bus: network.port(SHOP),
    });
    const till = { count: COUNT, items: ITEMS, asked: Asked, to: SHOP, everyMs: 40 };
    const bus = network.port(TILL);
    this.#till = new Place({
      simulation,
      host: TILL.slice(-12),
      table: new Map(),
      actors: [() => new Till(till)],
      bus,
    });
  }

  /** Counts in its memory what it was done with. */
  #worker(): SimActivity<AgentPayload, Completed> {
    const [begun, isGood] = [this.#begun, this.#isGood];
    const note = (data: Data, isNext: boolean, at: number): void => {
      begun.push({ ...data, isNext });
      const [release] = this.#shop.table('flow', 'release') as Release[];
      if (release?.state === 'rolled-back') this.#overSince ??= release.since;
      const ms = at - (this.#overSince ?? at);
      if (isNext && ms > 0) {
        this.#simulation.violation('tried again', `${data.n}, ${ms} ms after it was rolled back`);
      }
    };
    const countOf = (owner?: string): number =>
      JSON.parse(this.#shop.host.store.record('flow', 'state', `${owner}\n000`) ?? '{"value":0}')
        .value;
    return {
      orphan: true,
      *run(
        { message, stateOf, edition: version, now },
        { random },
      ): Generator<ActivityStep, ActivityOutcome<Completed>, void> {
        const data = message.data as unknown as Data;
        note(data, version === VERSION, now);
        yield { at: 'asking', wait: random.below(60) };
        if (version === VERSION && !isGood) {
          return { status: 'failed', retryable: data.n % 2 === 0, detail: 'cannot count' };
        }
        const count = countOf(stateOf) + 1;
        return {
          status: 'done',
          value: {
            said: [{ type: Billed.type, data: { ...data, by: `${count}` } }],
            state: { index: 0, part: { value: count } },
          },
        };
      },
    };
  }

  calm(): void {
    this.#till.host.start();
    this.#shop.host.start();
  }

  settled(): boolean {
    const isQuiet = [this.#shop, this.#till].every(({ host }) => host.alive && host.idle);
    const left = this.#till.count('host', 'peer-outbox') + this.#shop.count('flow', 'item');
    return isQuiet && left === 0 && this.#till.table('till', 'next')[0] === COUNT;
  }

  end(): void {
    const reportViolation = (what: string, detail: string): void =>
      this.#simulation.violation(what, detail);
    const [release] = this.#shop.table('flow', 'release') as Release[];
    const { state, why } = release!;
    if (this.#isGood ? state === 'rolled-back' : state !== 'rolled-back') {
      reportViolation('decided', `${state}: ${why}`);
    }
    if (this.#shop.letters().length > 0) {
      reportViolation('lost', `${this.#shop.letters().length} messages were given up`);
    }
    const billed = (this.#shop.cold('flow', 'output') as { message: { data: Data } }[]).map(
      ({ message }) => message.data,
    );
    const unheard = new Set(this.#till.letters().map(({ data }) => data.n));
    for (let n = 0; n < ITEMS; n++) {
      const mine = billed.filter(({ item }) => item === `i${n}`);
      const asked = Array.from({ length: COUNT }, (_, each) => each).filter(
        (each) => each % ITEMS === n,
      );
      const missing = asked.filter(
        (each) => !unheard.has(each) && !mine.some((one) => one.n === each),
      );
      if (missing.length > 0) reportViolation('lost', `${missing.join(', ')} came to no end`);
      // One memory, whoever had the message: it counts without a gap, and nothing twice.
      if (mine.some(({ by }, at) => by !== `${at + 1}`)) {
        reportViolation('memory', `i${n} counted ${mine.map(({ by }) => by).join(', ')}`);
      }
      const canaries = this.#begun
        .filter(({ item }) => item === `i${n}`)
        .map(({ isNext }) => isNext);
      if (
        this.#isGood &&
        canaries.lastIndexOf(false) > canaries.indexOf(true) &&
        canaries.includes(true)
      ) {
        reportViolation('version', `i${n} went back to the version before`);
      }
    }
  }
}

const run = (
  seed: number,
  isGood: boolean,
  plant: (actor: Actor) => Actor = (actor) => actor,
): SimulationResult => {
  // Crashes from the first message to the last, and failures that both canaries have.
  const often = {
    crash: [0.001, 0.002, 0.004][seed % 3]!,
    crashesMax: 20,
    activityFailed: [0, 0.01, 0.1][seed % 3]!,
  };
  const faults = { ...often, drop: [0, 0.05][seed % 2]!, reorder: [0, 0.2][seed % 2]!, damage: 0 };
  const options = {
    seed: `canary ${seed}`,
    faults,
    storm: 30_000,
    quiet: 900_000,
    afterglow: 1_000,
  };
  return simulate(options, (simulation) => new Shop(simulation, isGood, plant));
};

it.each([true, false])(
  'a canary is promoted or rolled back without losing messages under crashes (healthy: %s)',
  (isGood) => {
    const results = Array.from({ length: SEEDS }, (_, seed) => run(seed, isGood));
    const broken = results.filter(({ violations }) => violations.length > 0);
    expect(broken.length, broken.slice(0, 3).map(describeRun).join('\n\n')).toBe(0);
    expect(results.reduce((sum, { crashes }) => sum + crashes, 0)).toBeGreaterThan(0);
  },
);

it('the checker detects a flow that loses its canary decision in a crash', () => {
  const forgets = (actor: Actor): Actor =>
    changed(actor, {
      load: (records, now, out) =>
        actor.load(
          [...records].filter(({ table }) => table !== 'release'),
          now,
          out,
        ),
    });
  // From a seed on that showed it when this was written: the host has to die after the roll-back,
  // while messages still come.
  for (let seed = 28; seed < 78; seed++) {
    if (run(seed, false, forgets).violations.some(({ checker }) => checker === 'tried again')) {
      return;
    }
  }
  expect.fail('50 seeds, and nothing was tried again');
});
