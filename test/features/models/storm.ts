/**
 * Model servers in a storm, on virtual time: they die, hang, answer looks but no requests, refuse,
 * fail, and come back; callers flood, and go away. The router is the real one; what it says is done
 * as the front does it. Checkers look at what a caller and a server see.
 */
import type { inference } from '../../../src/features/models/contracts/index.ts';
import { Router } from '../../../src/features/models/core/index.ts';
import { type Random, seededRandom } from '../../../src/core/kernel/index.ts';

type Mode = 'up' | 'gone' | 'hung' | 'stuck' | 'bad' | 'busy';
type Broken = 'twice' | 'flooded' | 'no rest' | 'needless' | 'miscut' | 'lost' | 'leaked';

interface Call extends inference.InferenceRequest {
  readonly number: number;
  readonly tried: Set<number>;
  try: Try | null;
  isBegun: boolean;
  outcomes: string[];
}

interface Try {
  readonly server: number;
  isOver: boolean;
}

interface Machine {
  mode: Mode;
  since: number;
  load: number;
  restsUntil: number;
}

export type Routing = Pick<
  Router<Call>,
  'enqueue' | 'next' | 'begun' | 'ended' | 'recordHealthCheck' | 'snapshot' | 'waiting'
>;

export interface StormResult {
  readonly broken: readonly string[];
  /** Calls by how they ended. */
  readonly ended: Readonly<Record<string, number>>;
}

const SERVERS = 4;
const AT_ONCE = 3;
const CALLS = 300;
const STORM_MS = 120_000;
const LOOK_MS = 5_000;
const PATIENCE_MS = 60_000; // of the front, for an answer to begin
const RECOVERY_MS = 20_000; // within which a healthy server has to be found
const MODES: readonly Mode[] = ['up', 'up', 'up', 'gone', 'hung', 'stuck', 'bad', 'busy'];

export function storm(
  seed: string,
  plant: (router: Router<Call>) => Routing = (router) => router,
): StormResult {
  const random = seededRandom(seed);
  const world = new World(
    random,
    plant(new Router({ servers: SERVERS, atOnce: AT_ONCE, cacheBlocks: 200, waitingMax: 40 })),
  );
  world.run();
  const ended: Record<string, number> = {};
  for (const outcome of world.calls.flatMap(({ outcomes }) => outcomes)) {
    ended[outcome] = (ended[outcome] ?? 0) + 1;
  }
  return { broken: [...world.broken], ended };
}

class World {
  readonly broken = new Set<string>();
  readonly calls: Call[] = [];
  readonly #random: Random;
  readonly #router: Routing;
  readonly #machines: Machine[] = Array.from({ length: SERVERS }, () => ({
    mode: 'up',
    since: -RECOVERY_MS,
    load: 0,
    restsUntil: 0,
  }));
  readonly #events: { readonly at: number; readonly happens: () => 'later' | void }[] = [];
  #now = 0;

  constructor(random: Random, router: Routing) {
    this.#random = random;
    this.#router = router;
  }

  run(): void {
    const below = (bound: number): number => this.#random.below(bound);
    this.#look();
    for (let i = 0; i < CALLS; i++) this.#at(below(STORM_MS), () => this.#call(i));
    for (let i = 0; i < 40; i++) {
      this.#at(below(STORM_MS), () => this.#turn(below(SERVERS), MODES[below(MODES.length)]!));
    }
    this.#at(STORM_MS, () => this.#machines.forEach((_, i) => this.#turn(i, 'up')));
    const end = STORM_MS + 10 * PATIENCE_MS;
    while (this.#events.length > 0 && this.#events[0]!.at < end) {
      const { at, happens } = this.#events.shift()!;
      this.#now = at;
      // What was heard of one server is acted upon when all were asked: meanwhile things happen.
      if (happens() !== 'later') this.#dispatch();
    }
    for (const { number, outcomes } of this.calls) {
      if (outcomes.length !== 1) {
        this.#breaks('lost', `call ${number} had ${outcomes.length} outcomes`);
      }
    }
    const left = this.#router
      .snapshot(this.#now)
      .reduce((all, { running }) => all + running, this.#router.waiting);
    if (left !== 0) this.#breaks('leaked', `${left} places are taken by nobody`);
  }

  #at(at: number, happens: () => 'later' | void): void {
    const place = this.#events.findIndex((event) => event.at > at);
    this.#events.splice(place < 0 ? this.#events.length : place, 0, { at, happens });
  }

  #breaks(rule: Broken, what: string): void {
    this.broken.add(`${rule}: ${what} at ${this.#now}`);
  }

  #look(): 'later' {
    for (const [i, { mode }] of this.#machines.entries()) {
      this.#router.recordHealthCheck(i, mode !== 'gone' && mode !== 'hung', null, this.#now);
    }
    this.#at(this.#now + LOOK_MS, () => this.#look());
    return 'later';
  }

  #turn(server: number, mode: Mode): void {
    const machine = this.#machines[server]!;
    // Up again: it was started anew.
    if (machine.mode !== mode || mode === 'up') machine.since = this.#now;
    machine.mode = mode;
    // Who is started again has no connections any more.
    if (mode === 'gone' || mode === 'up') {
      for (const call of this.calls) {
        if (call.try?.server === server) this.#end(call, call.try, 'failed');
      }
    }
  }

  #call(number: number): void {
    const alike = this.#random.below(5);
    const blocks = [
      0,
      ...Array.from({ length: 1 + this.#random.below(20) }, (_, i) => alike * 100 + i + 1),
    ];
    const caller = `caller ${Math.min(this.#random.below(9), 3)}`;
    const call: Call = {
      number,
      caller,
      model: '',
      blocks,
      isStream: this.#random.chance(0.7),
      tried: new Set(),
      try: null,
      isBegun: false,
      outcomes: [],
    };
    this.calls.push(call);
    this.#router.enqueue(call);
    if (this.#random.chance(0.1)) {
      this.#at(this.#now + this.#random.below(3_000), () => {
        if (call.outcomes.length > 0) return;
        if (call.try !== null) {
          this.#end(call, call.try, 'left');
        } else {
          this.#router.ended(call, 'left', this.#now);
          call.outcomes.push('left');
        }
      });
    }
  }

  #dispatch(): void {
    for (let step; (step = this.#router.next(this.#now)) !== null;) {
      const { ask: call } = step;
      if (step.kind === 'send') {
        this.#send(call, step.server);
      } else if (step.kind === 'cut') {
        if (call.try?.server !== step.server || call.isBegun) {
          this.#breaks('miscut', `call ${call.number} is not what it waits for`);
        }
        this.#end(call, call.try, 'failed');
      } else {
        const well = this.#machines.findIndex(
          ({ mode, since }, i) =>
            mode === 'up' && this.#now - since > RECOVERY_MS && !call.tried.has(i),
        );
        if (step.why === 'down' && well >= 0) {
          this.#breaks('needless', `call ${call.number} was refused though server ${well} is well`);
        }
        call.outcomes.push(step.why);
      }
    }
  }

  #send(call: Call, server: number): void {
    const machine = this.#machines[server]!;
    if (call.isBegun || call.try !== null || call.outcomes.length > 0) {
      this.#breaks('twice', `call ${call.number} was sent again`);
    }
    if (machine.load >= AT_ONCE) {
      this.#breaks('flooded', `server ${server} got one more than ${AT_ONCE}`);
    }
    if (machine.restsUntil > this.#now) {
      this.#breaks('no rest', `server ${server} was asked while it rests`);
    }
    machine.load += 1;
    call.tried.add(server);
    const one: Try = (call.try = { server, isOver: false });
    const later = (ms: number, happens: () => void): void =>
      this.#at(this.#now + ms, () => void (one.isOver || happens()));
    later(PATIENCE_MS, () => void (call.isBegun || this.#end(call, one, 'failed')));
    const first = 20 + this.#random.below(60) * call.blocks.length;
    switch (machine.mode) {
      case 'gone':
        return later(1, () => this.#end(call, one, 'gone'));
      case 'bad':
        return later(30, () => this.#end(call, one, 'failed'));
      case 'busy':
        return later(5, () => {
          machine.restsUntil = this.#now + 3_000;
          this.#end(call, one, 'busy', 3_000);
        });
      case 'hung':
      case 'stuck':
        return;
      case 'up':
        later(first, () => {
          call.isBegun = true;
          this.#router.begun(call, this.#now);
        });
        later(first + this.#random.below(4_000), () => this.#end(call, one, 'done'));
    }
  }

  #end(call: Call, one: Try | null, how: inference.End, restMs = 0): void {
    if (one === null || one.isOver) return;
    one.isOver = true;
    this.#machines[one.server]!.load -= 1;
    call.try = null;
    if (!this.#router.ended(call, how, this.#now, restMs)) call.outcomes.push(how);
  }
}
