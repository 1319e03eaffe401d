/**
 * A fleet on virtual time: the room of a shard on simulated hosts that die, are cut off and hear things late, twice or never. Owns the
 * books that are held against what the rooms decided: who was given what under which fence, who really did it, and how it ended.
 */
import { fleet } from '../../../src/core/contracts/index.ts';
import { FleetActor, type FleetTiming } from '../../../src/features/shards/core/index.ts';
import type { NeedRecord } from '../../../src/features/shards/core/needs.ts';
import { HeldLease } from '../../../src/core/host/index.ts';
import { canonicalJson, type Id } from '../../../src/core/kernel/index.ts';
import type { ActivityOutcome, RecordWrite, Actor } from '../../../src/core/ports/index.ts';
import { type Contract, makeEnvelope } from '../../../src/core/protocol/index.ts';
import {
  type SimActivityContext,
  type ActivityStep,
  EPOCH,
  type Scenario,
  type SimActivity,
  SimHost,
  SimNetwork,
  simulate,
  type Simulation,
  type SimulationResult,
} from '../../../src/runtime/simulation/index.ts';
import { SimRegister } from '../../runtime/simulation/register.ts';

const REALM = 'fleet';
const GROUP = `sk.${REALM}.g.shards`;
const STORM = 120_000;
export const TIMING: FleetTiming = { beatMs: 500, leaseMs: 4000, offerMs: 250, drainMs: 5000 };

/** Which shard can do what. The last two do not come back when they died. */
const SHARDS = [
  ['capacity_planner', 'self_healing'],
  ['self_healing', 'billing'],
  ['capacity_planner'],
  [],
  ['capacity_planner', 'self_healing'],
  ['self_healing', 'billing'],
] as const;
/** These two share a role, and nobody else can do `billing`. */
const ROLE = [1, 5];
const MORTAL = 4;
const HELPERS_MAX = 3;
const ENTITIES = ['api-service', 'database', 'cache'] as const;

export interface FleetPlant {
  /** Nobody asks for a claim before he acts. */
  readonly unclaimed?: true;
  /** The shards of the role act as soon as they run, without its lease. */
  readonly unleased?: true;
  room?(room: FleetActor, me: string): Actor;
}

export function runFleet(
  seed: string,
  plant: FleetPlant = {},
): { readonly result: SimulationResult; readonly world: FleetWorld } {
  let world: FleetWorld | null = null;
  const options = { seed, storm: STORM, quiet: 300_000, afterglow: 20_000 };
  const result = simulate(options, (simulation) => (world = new FleetWorld(simulation, plant)));
  return { result, world: world! };
}

function addressOf(n: number): string {
  return `host:${REALM}/${n.toString(16).padStart(12, '0')}`;
}

export class FleetWorld implements Scenario {
  readonly simulation: Simulation;
  readonly hosts: SimHost[] = [];
  readonly network: SimNetwork;
  readonly ended: Map<string, fleet.NeedEnd> = new Map();
  /** The shards that have worked under the role. */
  readonly roleHolders: Set<string> = new Set();
  /** By shard: the role's lease of its present life. */
  readonly #roles = new Map<string, HeldLease>();
  /** By shard: its handlers that act under the role now. */
  readonly #inRole = new Map<string, number>();
  /** Those of helpers come behind, as they are started. */
  readonly #addresses: string[] = SHARDS.map((_, n) => addressOf(n));
  /** By name. */
  readonly #helpers = new Map<string, SimHost>();
  #started = 0;
  #startedInPeace = 0;
  #done = false;
  /** By piece of work: who got it under which fence. */
  readonly #given = new Map<string, Map<number, string>>();
  readonly #open = new Map<string, string>();
  /** By entity: who acts on it. */
  readonly #acting = new Map<string, Set<string>>();
  /** By shard and entity. */
  readonly #entities = new Map<string, string>();
  /** Whether all know the same; null: somebody heard something since. */
  #isEqual: boolean | null = null;
  readonly #register: SimRegister;
  readonly #plant: FleetPlant;
  #asked = 0;
  #attempts = 0;
  readonly #accepted = new Set<string>();
  #calm = false;

  constructor(simulation: Simulation, plant: FleetPlant) {
    this.simulation = simulation;
    this.#plant = plant;
    const { timeline } = simulation;
    const net = simulation.random.stream('register');
    this.#register = new SimRegister({ timeline, random: net, delayMax: () => 100, lost: () => (this.#calm ? 0 : 0.02) });
    const random = simulation.random.stream('world');
    const drop = [0, 0.01, 0.05][random.below(3)]!;
    const reorder = [0, 0.1][random.below(2)]!;
    this.network = new SimNetwork({
      timeline,
      random: simulation.random.stream('network'),
      faults: () => (this.#calm ? simulation.faults : { ...simulation.faults, drop, reorder }),
    });
    for (const [n, capabilities] of SHARDS.entries()) {
      this.hosts.push(
        this.#host(this.#addresses[n]!, { name: `shard-${n}`, kind: 'domain', capabilities: [...capabilities] }, n < MORTAL),
      );
    }
    for (let at = 3000; at < STORM - 20_000; at += 4000) timeline.at(at, () => this.#ask(3, { need_type: 'billing' }));
    // More than all can do at once, and something critical among it.
    const flood = 30_000 + random.below(30_000);
    for (let n = 0; n < 40; n++) {
      timeline.at(flood + 50 * n, () => this.#ask(0, { need_type: 'self_healing', urgency: n === 20 ? 'critical' : 'low' }));
    }
    for (let at = 5000; at < STORM - 20_000; at += 1500 + random.below(3000)) {
      timeline.at(at, () => this.#ask(random.below(MORTAL)));
    }
    for (let at = 5000; at < STORM - 20_000; at += 3000 + random.below(9000)) {
      timeline.at(at, () => this.#share(random.below(MORTAL)));
    }
    for (let at = 10_000; at < STORM; at += 20_000) {
      const [a, b] = [random.below(SHARDS.length), random.below(SHARDS.length)];
      if (a === b || random.chance(0.4)) continue;
      const length = 1000 + random.below(12_000);
      timeline.at(at, () => this.#cut(a, b));
      timeline.at(at + length, () => this.#mend(a, b));
    }
    for (const n of [MORTAL, MORTAL + 1]) {
      if (random.chance(0.5)) timeline.at(20_000 + random.below(60_000), () => this.hosts[n]!.crash());
    }
  }

  calm(): void {
    this.#calm = true;
    for (const host of this.hosts.slice(0, MORTAL)) host.start();
  }

  /** Helpers that were started. */
  get started(): number {
    return this.#started;
  }

  settled(): boolean {
    if (this.#done || !this.#calm) return this.#done;
    const isIdle = this.#accepted.size > 0 && this.#open.size === 0 && this.hosts.every(({ idle, alive }) => idle || !alive);
    const isAlone = isIdle && [...this.#helpers.values()].every(({ alive }) => !alive);
    return (this.#done = isAlone && (this.#isEqual ??= this.#knowsTheSame()));
  }

  end(): void {
    const { simulation } = this;
    // Nobody has had anything to do since: each of them was for nothing.
    if (this.#startedInPeace > 0) {
      simulation.violation('flapping', `${this.#startedInPeace} helpers were started after all was done`);
    }
    if (this.ended.size < this.#accepted.size) {
      simulation.violation('one-outcome', `${this.#accepted.size} pieces were accepted, ${this.ended.size} came to an end`);
    }
  }

  /** Of those who live on: what one said right before it ended for good some may not have heard. */
  #knowsTheSame(): boolean {
    const mortal = this.#addresses.slice(MORTAL);
    return ENTITIES.every((entity) => {
      const views = this.#addresses.slice(0, MORTAL).map((me) => {
        const { fields = {} } = JSON.parse(this.#entities.get(`${me} ${entity}`) ?? '{}') as Partial<fleet.EntityRecord>;
        return canonicalJson(
          Object.entries(fields).map(([name, { said }]) => [name, said.filter(({ by }) => !mortal.includes(by))]),
        );
      });
      return new Set(views).size === 1;
    });
  }

  #ask(n: number, more: Partial<fleet.Asked> = {}): void {
    const asked = this.#asked + 1;
    const need_type = asked % 3 === 0 ? 'self_healing' : 'capacity_planner';
    const entity = asked % 2 === 0 ? {} : { entity_id: ENTITIES[asked % ENTITIES.length]! };
    this.#say(this.hosts[n]!, this.#addresses[n]!, fleet.AskIntent, {
      need_type,
      input: 'null',
      urgency: 'medium',
      within_ms: 600_000,
      ...entity,
      ...more,
    });
  }

  #share(n: number): void {
    const asked = this.#asked + 1;
    const changes = { [asked % 3 === 0 ? 'status' : 'workers']: asked };
    this.#say(this.hosts[n]!, this.#addresses[n]!, fleet.ShareIntent, {
      entity_type: 'service',
      entity_id: ENTITIES[asked % ENTITIES.length]!,
      changes,
    });
  }

  #say<T>(host: SimHost, audience: string, contract: Contract<T>, data: T): void {
    const id = (this.#asked += 1).toString(16).padStart(32, '0') as Id;
    const spoken = { id, source: 'operator:fleet/1', time: EPOCH + this.simulation.now, subject: 'fleet', audience };
    host.send(makeEnvelope(contract, data, spoken));
  }

  #cut(a: number, b: number): void {
    this.network.cut(this.#addresses[a]!, this.#addresses[b]!);
    this.network.cut(this.#addresses[b]!, this.#addresses[a]!);
  }

  #mend(a: number, b: number): void {
    this.network.mend(this.#addresses[a]!, this.#addresses[b]!);
    this.network.mend(this.#addresses[b]!, this.#addresses[a]!);
  }

  #host(
    me: string,
    shard: Pick<fleet.StartCall, 'name' | 'kind' | 'capabilities'> & { readonly origin?: string },
    restarts: boolean,
  ): SimHost {
    const { simulation } = this;
    const port = this.network.port(me);
    let lead: HeldLease | null = null;
    const hasRole = ROLE.some((n) => addressOf(n) === me);
    const abandon = (): void => {
      lead?.abandon();
      this.#roles.get(me)?.abandon();
      this.#roles.delete(me);
    };
    const sayMode = (): void => this.#say(host, me, fleet.ModeIntent, { mode: this.#mayWork(me) ? 'active' : 'standby' });
    // A simulated caller's messages can overtake each other, so the latest mode is repeated.
    const repeatMode = (): void => {
      if (this.#done) return;
      if (host.alive) sayMode();
      simulation.timeline.after(3000, repeatMode);
    };
    if (hasRole) simulation.timeline.after(3000, repeatMode);
    const host: SimHost = new SimHost({
      simulation,
      realm: REALM,
      host: me.slice(me.indexOf('/') + 1),
      rooms: [
        (): Actor => {
          const room = new FleetActor({
            ...shard,
            me,
            scope: {},
            group: GROUP,
            timing: TIMING,
            growth: { helpersMax: HELPERS_MAX },
            ...(hasRole ? { role: 'billing' } : {}),
          });
          return this.#plant.room?.(room, me) ?? room;
        },
      ],
      table: new Map<string, SimActivity>([
        [fleet.WORK_ACTIVITY, { orphan: false, run: (call: fleet.WorkCall, scene) => this.#work(me, call, scene, host) }],
        [fleet.START_ACTIVITY, { orphan: false, run: (call: fleet.StartCall) => this.#start(call, me) }],
      ]),
      bus: {
        ...port,
        send: (envelope) => {
          if (envelope.audience !== GROUP) return port.send(envelope);
          for (const audience of this.#addresses) port.send({ ...envelope, audience });
        },
      },
      restarts,
      onCrash: abandon,
      onCommitted: (writes, loaded) => {
        if (loaded) {
          abandon();
          lead = this.#lead(me, host);
          if (hasRole) this.#roles.set(me, this.#lease('role/billing', `${me} ${simulation.now}`, sayMode, sayMode));
          sayMode();
        }
        this.#look(me, writes);
        // What it handed over has to arrive before it is closed.
        if (writes.some(({ table, value }) => table === fleet.ENDED_TABLE && value !== null)) {
          simulation.timeline.after(10_000, () => host.crash());
        }
      },
      onAcknowledged: ({ type, id }) => void (type === fleet.AskIntent.type && this.#accepted.add(id)),
    });
    host.start();
    return host;
  }

  #lead(me: string, host: SimHost): HeldLease {
    let token = 0;
    const say = (leads: boolean): void => this.#say(host, me, fleet.LeadIntent, { token, leads });
    const onHeld = (held: number): void => {
      token = held;
      say(true);
    };
    return this.#lease('meta-loop', `${me} ${this.simulation.now}`, onHeld, () => say(false));
  }

  /** One shard of each name: on a machine the store of that name is taken. */
  *#start(call: fleet.StartCall, origin: string): Generator<ActivityStep, ActivityOutcome<null>, void> {
    yield { at: 'starting', wait: 300 };
    if (this.#helpers.get(call.name)?.alive === true) {
      return { status: 'failed', retryable: true, detail: `${call.name} is there already` };
    }
    const me = addressOf(1000 + this.#started++);
    this.#addresses.push(me);
    this.#helpers.set(call.name, this.#host(me, { ...call, origin }, false));
    if (this.#done) this.#startedInPeace += 1;
    return { status: 'done', value: null };
  }

  /** What became durable: the only truth that a crash leaves. */
  #look(me: string, writes: readonly RecordWrite[]): void {
    for (const { room, table, key, value } of writes) {
      if (room !== fleet.FLEET_ACTOR || value === null) continue;
      if (table === fleet.ENTITY_TABLE) {
        this.#entities.set(`${me} ${key}`, value);
        this.#isEqual = null;
      }
      if (table !== fleet.NEED_TABLE) continue;
      const { fence, holder, end } = JSON.parse(value) as NeedRecord;
      const given = this.#given.get(key) ?? new Map<number, string>();
      this.#given.set(key, given);
      if (holder !== null) {
        const before = given.get(fence);
        if (before !== undefined && before !== holder) {
          this.simulation.violation('fence', `${key}: ${before} and ${holder} have ${fence}`);
        }
        given.set(fence, holder);
      }
      const known = this.ended.get(key);
      if (end === null) {
        if (known !== undefined) this.simulation.violation('one-outcome', `${key} ended and is open again`);
        this.#open.set(key, me);
        continue;
      }
      this.#open.delete(key);
      if (known !== undefined && JSON.stringify(known) !== JSON.stringify(end)) {
        this.simulation.violation('one-outcome', `${key} ended twice: ${JSON.stringify([known, end])}`);
      }
      this.ended.set(key, end);
      if (end.status !== 'done') continue;
      // Given and given up within one batch it is on no disk that somebody had it.
      if ((given.get(fence) ?? end.by) !== end.result) {
        this.simulation.violation(
          'fence',
          `${key} counts what ${end.result} did, though ${given.get(fence)} has it under ${fence}`,
        );
      }
    }
  }

  #mayWork(me: string): boolean {
    if (this.#plant.unleased === true || !ROLE.some((n) => addressOf(n) === me)) return true;
    return (this.#roles.get(me)?.token ?? null) !== null;
  }

  /** A handler of a shard with the role stops as soon as the lease is lost. */
  *#work(
    me: string,
    call: fleet.WorkCall,
    scene: SimActivityContext,
    host: SimHost,
  ): Generator<ActivityStep, ActivityOutcome<string>, void> {
    const act = this.#act(me, call, scene, host);
    if (!ROLE.some((n) => addressOf(n) === me)) return yield* act;
    const lost = { status: 'cancelled', detail: 'the role was lost' } as const;
    if (!this.#mayWork(me)) return lost;
    const others = [...this.#inRole].filter(([shard, handlers]) => shard !== me && handlers > 0);
    if (others.length > 0) this.simulation.violation('one-active', `${me} and ${others[0]![0]} act under one role`);
    this.roleHolders.add(me);
    this.#inRole.set(me, (this.#inRole.get(me) ?? 0) + 1);
    try {
      for (let step = act.next(); ; step = act.next()) {
        if (step.done) return step.value;
        for (let left = step.value.wait; left > 0; left -= 100) {
          yield { ...step.value, wait: Math.min(left, 100) };
          if (!this.#mayWork(me)) return lost;
        }
      }
    } finally {
      act.return(lost);
      this.#inRole.set(me, this.#inRole.get(me)! - 1);
    }
  }

  /** Its result is who did it. */
  *#act(
    me: string,
    { entity }: fleet.WorkCall,
    { random, request }: SimActivityContext,
    host: SimHost,
  ): Generator<ActivityStep, ActivityOutcome<string>, void> {
    let left = random.chance(0.1) ? 20_000 : 50 + random.below(2000);
    const done = { status: 'done', value: me } as const;
    if (entity === null) {
      yield { at: 'begun', wait: left };
      return done;
    }
    const who = `${request.idempotencyKey} ${(this.#attempts += 1)}`; // the one before it may still be stopping
    const claim = this.#plant.unclaimed === true ? null : this.#lease(`claim/${entity}`, who);
    const acting = this.#acting.get(entity) ?? new Set<string>();
    this.#acting.set(entity, acting);
    const mayAct = (): boolean => claim === null || claim.token !== null;
    try {
      while (!mayAct()) yield { at: 'claiming', wait: 20 };
      acting.add(who);
      if (acting.size > 1) this.simulation.violation('one-at-a-time', `${[...acting].join(' and ')} act on ${entity}`);
      for (; left > 0 && mayAct(); left -= 100) yield { at: 'acting', wait: 100 };
    } finally {
      acting.delete(who);
      if (host.alive) claim?.release();
      else claim?.abandon();
    }
    return done;
  }

  #lease(key: string, who: string, onHeld: (token: number) => void = () => {}, onLost = (): void => {}): HeldLease {
    const { timeline } = this.simulation;
    return new HeldLease({
      register: this.#register.client(),
      key,
      who,
      ttlMs: 3000,
      graceMs: 500,
      now: () => timeline.now,
      after: (ms, run) => {
        const scheduled = timeline.after(ms, run);
        return () => scheduled.cancel();
      },
      onHeld,
      onLost,
    });
  }
}
