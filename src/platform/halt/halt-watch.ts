/**
 * A live run under the halt record: drains when it is frozen or reduced, stops when it is halted, holds the agents that a halt of
 * a part covers, and after a resume lets agents go in stages, 10, 50 and 100 of a hundred, halting again by itself when one fails
 * or they have become slow. The warden does the killing; this tells the room, so that what was cut off can go on.
 */
import { setTimeout as timeout } from 'node:timers/promises';
import { abortsWork } from '../../core/protocol/halt-levels.ts';
import { placesAt, ResumeStage } from '../../core/host/index.ts';
import { haltId } from '../../core/protocol/index.ts';
import { type HaltRegister, type HaltWatch, type Operator, watchHalts } from '../../runtime/embedded/index.ts';

const PLACE_MS = 50; // how soon an agent that waits for its stage sees that there is a place
const SLOWER = 2; // than before the halt, at the 95th percentile, is too slow to go on
const KNOWN_MIN = 5; // ends that say how fast agents were

export interface RunUnderHalts {
  drain(why: string): Promise<void>;
  kill(why: string): Promise<void>;
  /** Scopes of all halts that hold a part of the run now. */
  hold(scopes: readonly string[]): Promise<void>;
}

/** Has looked once when it returns. A halt counts as heard when the room has the intent durably. */
export function watchRun(path: string, run: string, scopes: readonly string[], acts: RunUnderHalts): HaltWatch {
  const parts = new Map<string, string>();
  const unheard = new Set<string>();
  const say = (id: string, saying: Promise<void>): readonly string[] => {
    const name = `new work (${id})`;
    unheard.add(name);
    // When the run ended before it could hear it, nothing of it is left either.
    const heard = (): void => void unheard.delete(name);
    saying.then(heard, heard);
    return [name];
  };
  const hold = (): Promise<void> => acts.hold([...new Set(parts.values())]);
  return watchHalts(
    { path, who: `host run/${run}`, scopes, answers: 'ease' },
    {
      halt({ id, scope, level, by, reason, whole }) {
        const why = `${id} (${level} ${scope}) by ${by}${reason === '' ? '' : `: ${reason}`}`.slice(0, 500);
        if (whole) return say(id, abortsWork({ level }) ? acts.kill(why) : acts.drain(why));
        parts.set(id, scope);
        return say(id, hold());
      },
      left: (names) => names.filter((name) => unheard.has(name)),
      over({ id }) {
        if (parts.delete(id)) hold().catch(() => {}); // it ended: its next sitting hears what is in force then
      },
      blind() {}, // its lease runs out, and the warden halts
    },
  );
}

interface Stage {
  readonly share: number;
  readonly gate: ResumeStage;
  /** Of this stage and of those before it. */
  readonly running: { count: number };
}

export interface StagedOptions {
  /** True when the caller aborts every waiting agent that a halt covers. */
  readonly cancelsOnHalt?: boolean;
  readonly register: HaltRegister;
  /** `run/12`, `mesh`: what halts by itself when a resume of everything goes wrong here. */
  readonly scope: string;
  /** Of everything in it, `global` with them. */
  readonly scopes: readonly string[];
  /** Agents at once without a stage. */
  readonly full: number;
  /** For how many of them there is room now, where others share the machine. */
  readonly places?: () => number;
  readonly operator: () => Operator;
  /** How long agents took that ended well, ms. */
  readonly durations: () => readonly number[];
  /** Real time unless told. */
  readonly pause?: (ms: number, signal: AbortSignal) => Promise<unknown>;
}

/** Lets agents go as the machine and their stage have places, and takes how they end as evidence for the next one. */
export class StagedAgents {
  readonly #options: StagedOptions;
  /** By the epoch of the halt whose resume is not through. */
  readonly #stages = new Map<number, Stage>();
  readonly #running = { count: 0 };
  /** One failure halts; the others that end because of it say nothing new. */
  readonly #halted = new Set<number>();

  constructor(options: StagedOptions) {
    this.#options = options;
  }

  /** `scopes`: the agent's own. `well`: null shows nothing. `says`: why it waits, and '' before it begins after that. Rejects when `signal` ends the waiting. */
  async turn<T>(
    scopes: readonly string[],
    signal: AbortSignal,
    agent: () => Promise<T>,
    well: (value: T) => boolean | null,
    says: (why: string) => Promise<void> = async () => {},
  ): Promise<T> {
    const { pause = realPause } = this.#options;
    const asked = [...this.#options.scopes, ...scopes];
    let said = '';
    // A halt frees the places of those that it ends. One that waits must not take such a place: it would be charged for nothing.
    const waitsFor = (): string => (said !== '' && this.#willBeCancelled(asked) ? said : this.#waitsFor(asked));
    for (let why = waitsFor(); why !== ''; why = waitsFor()) {
      // oxlint-disable-next-line no-await-in-loop -- what it waits for may change
      if (why !== said) await says(`waits for its turn: ${(said = why)}`);
      // oxlint-disable-next-line no-await-in-loop -- another run may take the stage further, so the record is looked at again
      await pause(PLACE_MS, signal);
    }
    const found = this.#stageOf(asked);
    const began = performance.now();
    const ended = (isWell: boolean): void => {
      if (found === null) return;
      // The warden may have ended it for a halt that this process has not seen yet: who was stopped by a person is no failure.
      const isStopped = signal.aborted || this.#options.register.read().inForce(['global', ...asked]).length > 0;
      if (isWell || !isStopped) this.#ended(found.names, found.stage, isWell, performance.now() - began);
    };
    const counts = found === null ? [this.#running] : [this.#running, found.stage.running];
    for (const each of counts) each.count += 1;
    try {
      if (said !== '') await says('');
      const value = await agent();
      const isWell = well(value);
      if (isWell !== null) ended(isWell);
      return value;
    } catch (error) {
      ended(false);
      throw error;
    } finally {
      for (const each of counts) each.count -= 1;
    }
  }

  /** Whether an agent with these scopes would start at once. */
  hasSlot(scopes: readonly string[]): boolean {
    return this.#waitsFor([...this.#options.scopes, ...scopes]) === '';
  }

  #willBeCancelled(scopes: readonly string[]): boolean {
    const { cancelsOnHalt = false, register } = this.#options;
    return cancelsOnHalt && register.read().inForce(scopes).some(abortsWork);
  }

  /** '' = nothing. */
  #waitsFor(scopes: readonly string[]): string {
    const { full, places = () => Infinity } = this.#options;
    const found = this.#stageOf(scopes);
    if (found !== null && found.stage.running.count >= placesAt(found.stage.share, full))
      return `after ${haltId(found.names)}, agents resume in stages (now ${found.stage.share} %)`;
    return this.#running.count >= places() ? `this machine has capacity for ${places()} at a time` : '';
  }

  #ended(names: number, { share, gate }: Stage, well: boolean, durationMs: number): void {
    if (this.#halted.has(names)) return;
    const answer = gate.ended(well, durationMs);
    if (answer === 'stay') return;
    const { register, scope: whole } = this.#options;
    const id = haltId(names);
    const operator = this.#options.operator();
    const { scope } = register.read().halt(names)!;
    const common = { by: `${operator.name} for ${whole}`, at: Date.now(), scope } as const;
    if (answer === 'next') {
      const next = share === 10 ? 50 : 100;
      const reason = `${share} % of ${id} went well`;
      register.append({ ...common, kind: 'stage', level: null, names, share: next, reason }, operator.sign);
    } else {
      this.#halted.add(names);
      const what = well ? 'agents became slow' : 'an agent failed';
      // Of all only this: that others go on well is known, and a global halt stays a person's decision.
      const narrow = scope === 'global' ? whole : scope;
      const reason = `${what} at ${share} % of the resume of ${id}`;
      register.append({ ...common, scope: narrow, kind: 'halt', level: 'HALTED', names: null, share: 0, reason }, operator.sign);
    }
  }

  #stageOf(scopes: readonly string[]): { readonly names: number; readonly stage: Stage } | null {
    const { share, names } = this.#options.register.read().stage(scopes);
    if (names === null) return null;
    const present = this.#stages.get(names);
    if (present?.share === share) return { names, stage: present };
    const places = placesAt(share, this.#options.full);
    const stage = {
      share,
      gate: new ResumeStage({ places, p95MsMax: this.#slowest() }),
      running: present?.running ?? { count: 0 },
    };
    this.#stages.set(names, stage);
    return { names, stage };
  }

  #slowest(): number | null {
    const sorted = this.#options.durations().toSorted((a, b) => a - b);
    return sorted.length < KNOWN_MIN ? null : SLOWER * sorted[Math.ceil(sorted.length * 0.95) - 1]!;
  }
}

function realPause(ms: number, signal: AbortSignal): Promise<void> {
  return timeout(ms, undefined, { signal });
}
