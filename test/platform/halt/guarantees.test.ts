/**
 * The guarantees of a halt, one property each, on a simulated fleet: hosts that are cut off,
 * records that come late, twice and out of order, resumes of long ago said again, hosts that start
 * in the middle. What real processes show is in record.test.ts and test/chaos/halt.test.ts; who may
 * sign is in src/protocol/halt-order.test.ts.
 */
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { StagedAgents } from '../../../src/platform/halt/halt-watch.ts';
import { tallyAcknowledgements } from '../../../src/platform/halt/halts.ts';
import { HaltRecords } from '../../../src/core/host/index.ts';
import { type Random, seededRandom } from '../../../src/core/kernel/index.ts';
import type { HaltRecord, HaltState } from '../../../src/core/ports/index.ts';
import {
  HaltRegister,
  openOperator,
  type HaltParticipant,
} from '../../../src/runtime/embedded/index.ts';
import { type SimHalt, SimHaltRegister, Timeline } from '../../../src/runtime/simulation/index.ts';
import { SmallWorld, Work } from '../../core/host/world.ts';
import { tiered } from '../../seeds.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const SEEDS = Number(process.env['SKEIN_HALT_SEEDS'] ?? tiered(18, 60));
const HOSTS = 12;
const BOUND_MS = 2500; // a lease and one renewal
const STEP_MS = 20;
const STEPS = 600;

class Time extends Timeline {
  pass(ms: number): void {
    const until = this.now + ms;
    while (this.step(until));
    this.idleUntil(until);
  }
}

class Member {
  readonly name: string;
  readonly #time: Time;
  readonly #register: SimHaltRegister;
  #records = new HaltRecords();
  #port!: SimHalt;
  #read = false;
  cutSince: number | null = null;
  /** When it was told of each epoch. */
  readonly heard = new Map<number, number>();

  constructor(name: string, time: Time, register: SimHaltRegister) {
    this.name = name;
    this.#time = time;
    this.#register = register;
    this.boot();
  }

  boot(): void {
    this.#records = new HaltRecords();
    this.#read = false;
    this.heard.clear();
    const records = this.#records;
    this.#port = this.#register.port(() => this.#time.now);
    if (this.cutSince !== null) this.#port.partition();
    this.#port.onRecord((record) => this.hear(record, records));
    this.#again();
  }

  hear(record: HaltRecord, records: HaltRecords = this.#records): void {
    if (records !== this.#records) return; // of a life before
    records.merge(record);
    if (!this.heard.has(record.epoch)) this.heard.set(record.epoch, this.#time.now);
  }

  cut(): void {
    this.cutSince ??= this.#time.now;
    this.#port.partition();
  }

  heal(): void {
    this.cutSince = null;
    this.#port.heal();
    this.#again();
  }

  get booted(): boolean {
    return this.#read;
  }

  /** Whether an effect may start here and now. */
  starts(scopes: readonly string[], reduces = false): boolean {
    const lease = this.#port.lease();
    if (lease !== null && lease.epoch > this.#records.epoch) this.#again();
    return (
      this.#records.refusal(
        ['global', this.name, ...scopes],
        reduces ? 'reducing' : 'continuing',
        lease,
        this.#time.now,
      ) === null
    );
  }

  #again(): void {
    const records = this.#records;
    this.#port.read((error, all) => {
      if (error !== null || records !== this.#records) return;
      for (const record of all) this.hear(record);
      records.complete();
      this.#read = true;
    });
  }
}

interface Scenario {
  readonly time: Time;
  readonly random: Random;
  readonly members: readonly Member[];
  readonly durable: { readonly record: HaltRecord; readonly at: number }[];
  halt(scope: string, state: HaltState): void;
  resume(): void;
}

/** Tells a story of one seed; `look` is called for every effect that is tried. */
function runScenario(
  seed: number,
  look: (story: Scenario, member: Member, scopes: readonly string[], started: boolean) => void,
): void {
  const time = new Time();
  const random = seededRandom(`guarantees ${seed}`);
  const register = new SimHaltRegister({
    timeline: time,
    random: random.stream('register'),
    delayMax: () => 200,
  });
  const members = Array.from({ length: HOSTS }, (_, n) => new Member(`host/h${n}`, time, register));
  const durable: Scenario['durable'] = [];
  let epoch = 0;
  const append = (record: HaltRecord): void =>
    register.append(record, () => durable.push({ record, at: time.now }));
  const base = { by: 'operator:r/x', reason: 'story' };
  const story: Scenario = {
    time,
    random,
    members,
    durable,
    halt: (scope, state) => append({ ...base, scope, state, epoch: (epoch += 1), at: time.now }),
    resume() {
      const halts = durable.filter(({ record }) => record.state !== 'RUNNING');
      const halt = halts[random.below(Math.max(1, halts.length))]?.record;
      if (halt !== undefined) {
        append({
          ...base,
          scope: halt.scope,
          state: 'RUNNING',
          ends: halt.epoch,
          epoch: (epoch += 1),
          at: time.now,
        });
      }
    },
  };
  for (let step = 0; step < STEPS; step++) {
    if (random.chance(0.01)) {
      story.halt(['global', 'host/h1', 'agent/a', 'venue/x'][random.below(4)]!, 'HALTED');
    }
    if (random.chance(0.01)) story.resume();
    const member = members[random.below(HOSTS)]!;
    if (random.chance(0.02)) {
      if (member.cutSince === null) member.cut();
      else member.heal();
    }
    if (random.chance(0.005)) member.boot();
    // A network that says again what was said long ago, in any order, to anybody.
    const old = durable[random.below(Math.max(1, durable.length))];
    if (old !== undefined && random.chance(0.1)) member.hear(old.record);
    time.pass(STEP_MS);
    for (const one of members) {
      const scopes = [
        ['agent/a', 'agent/b'][random.below(2)]!,
        ['venue/x', 'venue/y'][random.below(2)]!,
      ];
      look(story, one, scopes, one.starts(scopes));
    }
  }
}

/** The halts that hold among these records, for somebody who does an effect in these scopes. */
function holding(records: readonly HaltRecord[], scopes: readonly string[]): readonly HaltRecord[] {
  const ended = new Set(
    records.flatMap(({ scope, ends }) => (ends === undefined ? [] : [`${scope} ${ends}`])),
  );
  return records.filter(
    (one) =>
      one.state !== 'RUNNING' &&
      scopes.includes(one.scope) &&
      !ended.has(`${one.scope} ${one.epoch}`),
  );
}

const every = (look: Parameters<typeof runScenario>[1]): void => {
  for (let seed = 0; seed < SEEDS / 6; seed++) runScenario(seed, look);
};

describe('halt guarantees under network faults', () => {
  it('G1: no effect starts anywhere later than a lease and a renewal after the halt was durable', () => {
    let started = 0;
    let refused = 0;
    every(({ time, durable }, { name }, scopes, starts) => {
      if (starts) started += 1;
      else refused += 1;
      if (!starts) return;
      const early = durable
        .filter(({ at }) => at < time.now - BOUND_MS)
        .map(({ record }) => record);
      const since = durable
        .filter(({ record }) => record.state === 'RUNNING')
        .map(({ record }) => record);
      expect(holding([...early, ...since], ['global', name, ...scopes])).toEqual([]);
    });
    expect(Math.min(started, refused)).toBeGreaterThan(1000);
  });

  it('G2: no effect starts on a host that has received the halt', () => {
    every(({ durable }, member, scopes, starts) => {
      if (!starts) return;
      const known = durable
        .map(({ record }) => record)
        .filter(({ epoch }) => member.heard.has(epoch));
      expect(holding(known, ['global', member.name, ...scopes])).toEqual([]);
    });
  });

  it('G3: a host starts nothing before it has read the halt record', () => {
    let asked = 0;
    every((_, member, __, starts) => {
      if (member.booted) return;
      asked += 1;
      expect(starts).toBe(false);
    });
    expect(asked).toBeGreaterThan(100);
  });

  it('G4: replaying an old resume does not lift a newer halt', () => {
    const time = new Time();
    const register = new SimHaltRegister({ timeline: time, random: seededRandom('old') });
    const member = new Member('host/a', time, register);
    const base = { scope: 'global', by: 'x', reason: '', at: 0 };
    const old: HaltRecord = { ...base, state: 'RUNNING', ends: 1, epoch: 2 };
    for (const record of [{ ...base, state: 'HALTED', epoch: 1 } as const, old]) {
      register.append(record, () => {});
    }
    time.pass(1000);
    expect(member.starts([])).toBe(true);
    register.append({ ...base, state: 'HALTED', epoch: 3 }, () => {});
    time.pass(1000);
    for (let n = 0; n < 5; n++) member.hear(old);
    member.hear({ ...old, ends: 3 }); // signed before there was such a halt
    time.pass(1000);
    expect(member.starts([])).toBe(false);
  });

  it('G5: the order and duplication of halt records do not matter, and only a resume weakens a halt', () => {
    for (let seed = 0; seed < SEEDS; seed++) {
      const random = seededRandom(`merge ${seed}`);
      const records = Array.from({ length: 30 }, (_, n): HaltRecord => {
        const base = {
          scope: ['global', 'agent/a'][random.below(2)]!,
          epoch: n + 1,
          by: 'x',
          reason: '',
          at: n,
        };
        return random.chance(0.4)
          ? { ...base, state: 'RUNNING', ends: 1 + random.below(n + 1) }
          : { ...base, state: (['REDUCING', 'HALTED'] as const)[random.below(2)]! };
      });
      const [straight, shuffled, fewer] = [new HaltRecords(), new HaltRecords(), new HaltRecords()];
      for (const one of records) straight.merge(one);
      const drawn = records
        .map((one) => ({ one, at: random.below(1000) }))
        .toSorted((x, y) => x.at - y.at);
      for (const { one, at } of drawn) for (let n = 0; n <= at % 2; n++) shuffled.merge(one);
      for (const one of records) {
        if (one.state === 'RUNNING' || random.chance(0.5)) fewer.merge(one);
      }
      const rank = { RUNNING: 0, FROZEN: 1, REDUCING: 2, HALTED: 3, KILLED: 4 };
      for (const all of [straight, shuffled, fewer]) all.complete();
      for (const scope of ['global', 'agent/a']) {
        expect(shuffled.state([scope])).toEqual(straight.state([scope]));
        expect(rank[fewer.state([scope]).state]).toBeLessThanOrEqual(
          rank[straight.state([scope]).state],
        );
      }
    }
  });

  it('G6: a halt stops exactly the work that its level and scope cover', () => {
    const time = new Time();
    const register = new SimHaltRegister({ timeline: time, random: seededRandom('levels') });
    const member = new Member('host/a', time, register);
    let epoch = 0;
    for (const scope of [
      'sector/s',
      'cluster/c',
      'agent/a',
      'venue/v',
      'symbol/X',
      'strategy/m',
      'client/k',
    ]) {
      const append = (state: HaltState, ends?: number): void => {
        const record = { scope, state, epoch: (epoch += 1), by: 'x', reason: '', at: 0 };
        register.append(ends === undefined ? record : { ...record, ends }, () => {});
        time.pass(1000);
      };
      const seen = (): readonly boolean[] => [
        member.starts([scope]),
        member.starts([scope], true),
        member.starts(['agent/other']),
      ];
      time.pass(1000);
      expect(seen()).toEqual([true, true, true]);
      append('REDUCING');
      expect(seen()).toEqual([false, true, true]);
      append('HALTED');
      expect(seen()).toEqual([false, false, true]);
      append('RUNNING', epoch);
      expect(seen()).toEqual([false, true, true]);
      append('KILLED');
      append('RUNNING', epoch);
      expect(seen()).toEqual([false, false, true]);
    }
  });

  it("G7: halting an agent cancels only its own and its sub-agents' effects, and refused effects never start later", () => {
    const agents = ['a', 'a/b', 'a/b/c', 'ab', 'b'];
    for (let seed = 0; seed < SEEDS; seed++) {
      const world = new SmallWorld(`flight ${seed}`);
      const register = new SimHaltRegister({
        timeline: world,
        random: world.random.stream('halts'),
      });
      const host = world.host('aaaaaaaaaaaa', { makeHalt: () => register.port(() => world.now) });
      const scope = ['global', ...agents.map((name) => `agent/${name}`)][
        world.random.below(agents.length + 1)
      ]!;
      const jobs = (first: number, halted: boolean): string[] =>
        agents.flatMap((name, n) =>
          (scope === 'global' || `agent/${name}/`.startsWith(`${scope}/`)) === halted
            ? [`job${first + n}`]
            : [],
        );
      const work = (first: number): void => {
        for (const [n, account] of agents.entries()) {
          host.tell(world.say(host, Work, { to: '', account, n: first + n }));
        }
        world.pass(20);
      };
      const base = { scope, by: 'x', reason: '', at: 0 };
      world.pass(100);
      work(0);
      register.append({ ...base, state: 'HALTED', epoch: 1 }, () => {});
      world.pass(20);
      expect([...host.cancelled], JSON.stringify(scope)).toEqual([...jobs(0, true)]);
      const before = host.started.length;
      work(10);
      register.append({ ...base, state: 'RUNNING', ends: 1, epoch: 2 }, () => {});
      world.pass(60_000);
      expect(host.started.slice(before).map(({ key }) => key)).toEqual(jobs(10, false));
      work(20);
      expect(host.started.slice(-agents.length).map(({ key }) => key)).toEqual(
        [...jobs(20, true), ...jobs(20, false)].toSorted(),
      );
    }
  });

  it('G8: the report lists every live participant in scope as acknowledged or silent', () => {
    const process = (pid: number): HaltParticipant['process'] => ({ pid, started: 'x' });
    let listed = 0;
    for (let seed = 0; seed < SEEDS; seed++) {
      const random = seededRandom(`account ${seed}`);
      const present = Array.from({ length: random.below(40) }, (_, n): HaltParticipant => {
        const scopes = [`run/${random.below(3)}`];
        return {
          who: `warden ${n}`,
          scopes,
          answers: (['stop', 'ease', 'all'] as const)[random.below(3)]!,
          process: process(n),
          record: null,
        };
      });
      const dead = new Set(present.filter(() => random.chance(0.2)).map((one) => one.process.pid));
      const acks = present
        .filter(() => random.chance(0.7))
        .map(({ who }) => ({
          epoch: 1,
          who,
          at: 1,
          stopped: ['a'],
          left: random.chance(0.1) ? ['b'] : [],
          detail: '',
        }));
      const halt = {
        level: 'HALTED',
        scope: ['global', 'run/1', 'venue/x'][random.below(3)]!,
      } as const;
      const { answers, silent, gone } = tallyAcknowledgements(
        present,
        halt,
        acks,
        ({ pid }) => !dead.has(pid),
      );
      const asked = present.filter(
        ({ answers: to, scopes }) =>
          to !== 'ease' && (halt.scope !== 'run/1' || scopes.includes('run/1')),
      );
      const names = (all: readonly { readonly who: string }[]): string[] =>
        all.map(({ who }) => who);
      expect([...names(answers), ...names(gone)].toSorted()).toEqual(names(asked).toSorted());
      for (const { who, acknowledged, left } of answers) {
        const ack = acks.find((one) => one.who === who);
        expect(acknowledged).toBe(ack !== undefined);
        expect(left).toEqual(ack === undefined ? [who] : ack.left);
      }
      // What it said before its end counts.
      expect(names(gone).filter((who) => names(acks).includes(who))).toEqual([]);
      expect(names(silent)).toEqual(names(answers.filter(({ acknowledged }) => !acknowledged)));
      listed += silent.length;
    }
    expect(listed).toBeGreaterThan(SEEDS);
  });

  it('G9: a halt takes effect despite a failing policy gate, a network outage and a hung disk', () => {
    for (let seed = 0; seed < 8; seed++) {
      const world = new SmallWorld(`down ${seed}`);
      const register = new SimHaltRegister({
        timeline: world,
        random: world.random.stream('halts'),
      });
      let down = false;
      const [gateFails, diskHangs] = [(seed & 1) > 0, (seed & 2) > 0];
      const allowed = { verdict: 'allow', id: 'd1', policy: 'p1', reason: 'told' } as const;
      const host = world.host('aaaaaaaaaaaa', {
        gate: {
          policy: 'p1',
          decide: () => {
            if (down && gateFails) throw new Error('the policy engine is down');
            return allowed;
          },
        },
        store: {
          survives: 'nothing',
          open: (done) => done(null, { incarnation: 1, records: [] }),
          commit: ({ sequence }, done) =>
            world.after(1, () => !(down && diskHangs) && done(null, sequence)),
          close: (done) => done(),
        },
        makeHalt: () => register.port(() => world.now),
      });
      const work = (n: number): void =>
        void host.tell(world.say(host, Work, { to: '', account: 'a', n }));
      world.pass(100);
      work(1);
      world.pass(10);
      expect(host.started.map(({ key }) => key)).toEqual(['job1']);
      down = true;
      if ((seed & 4) > 0) world.loss.lost = 1;
      register.append(
        { scope: 'global', state: 'HALTED', epoch: 1, by: 'x', reason: '', at: 0 },
        () => {},
      );
      world.pass(20);
      expect(host.cancelled).toEqual(['job1']);
      work(2);
      world.pass(5000);
      expect(host.started).toHaveLength(1);
    }
  });

  it('G10: a staged resume limits concurrency at each stage, and a failure halts again', async () => {
    const home = temporaryDirectory('stages');
    const ends = new Set<number>();
    const { signal } = new AbortController();
    for (let seed = 0; seed < Math.max(10, SEEDS / 6); seed++) {
      const [time, random] = [new Time(), seededRandom(`stages ${seed}`)];
      const operator = openOperator(join(home, 'operator.seed'));
      const register = new HaltRegister({
        path: join(home, `${seed}.db`),
        authority: operator.alone,
      });
      const draft = { scope: 'run/1', by: operator.name, reason: '', at: 0 };
      register.append(
        { ...draft, kind: 'halt', level: 'HALTED', names: null, share: 0 },
        operator.sign,
      );
      register.append(
        { ...draft, kind: 'resume', level: null, names: 1, share: 10 },
        operator.sign,
      );
      const full = 1 + random.below(40);
      const staged = new StagedAgents({
        register,
        scope: 'run/1',
        scopes: ['run/1'],
        since: () => 0,
        full,
        operator: () => operator,
        durations: () => [],
        pause: (ms) => new Promise((go) => void time.after(ms, () => go(null))),
      });
      const share = (): number => register.read().stage(['run/1']).share;
      const halts = (): number => register.read().inForce(['run/1']).length;
      const bad = random.below(6 * full);
      /** Of each agent, how many percent could go when it began. */
      const begun: number[] = [];
      let running = 0;
      const agent = (): Promise<boolean> => {
        const number = begun.push(share()) - 1;
        running += 1;
        expect(running).toBeLessThanOrEqual(Math.max(1, Math.floor((full * begun.at(-1)!) / 100)));
        const end = (): boolean => (running -= 1) >= 0 && number !== bad;
        return new Promise((ended) => void time.after(1 + random.below(200), () => ended(end())));
      };
      const worker = async (): Promise<void> => {
        while (begun.length < 4 * full && halts() === 0) {
          await staged.runWhenAdmitted([], signal, agent, (well) => well);
        }
      };
      const all = Promise.all(Array.from({ length: full }, worker));
      do await Promise.race([all, new Promise((turn) => void setImmediate(turn))]);
      while (time.step(Infinity));
      await all;
      const failedAt = begun[bad] ?? 100;
      expect(halts() === 1 || share()).toBe(failedAt < 100 || 100);
      ends.add(failedAt);
      register.close();
    }
    expect([...ends].toSorted((a, b) => a - b)).toEqual([10, 50, 100]);
  });

  it('G10: work that ends with a neutral outcome neither advances nor reverts a staged resume', async () => {
    const home = temporaryDirectory('stages');
    const operator = openOperator(join(home, 'operator.seed'));
    const register = new HaltRegister({ path: join(home, 'halt.db'), authority: operator.alone });
    const draft = { scope: 'run/1', by: operator.name, reason: '', at: 0 };
    register.append(
      { ...draft, kind: 'halt', level: 'HALTED', names: null, share: 0 },
      operator.sign,
    );
    register.append({ ...draft, kind: 'resume', level: null, names: 1, share: 10 }, operator.sign);
    const own = {
      register,
      scope: 'run/1',
      scopes: ['run/1'],
      full: 1,
      operator: () => operator,
      durations: () => [],
    };
    const staged = new StagedAgents({ ...own, since: () => 0 });
    const shares: number[] = [];
    for (const well of [null, true]) {
      await staged.runWhenAdmitted(
        [],
        new AbortController().signal,
        async () => well,
        (value) => value,
      );
      shares.push(register.read().stage(['run/1']).share);
    }
    expect(shares).toEqual([10, 50]);
    register.close();
  });
});
