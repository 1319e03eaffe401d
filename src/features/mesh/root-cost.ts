/**
 * What an operation costs its root: bytes that it says to coordinators, and time to plan who is told when. Measured beside the room,
 * which knows no clock and no frames.
 */
import { mesh } from '../../core/contracts/index.ts';
import { assert, idSource } from '../../core/kernel/index.ts';
import { planArrival } from './core/index.ts';
import type { Draft } from '../../core/ports/index.ts';
import { FrameBuilder, makeEnvelope, WireTable } from '../../core/protocol/index.ts';

export interface Cost {
  /** In frames, without the payload. */
  readonly said: number;
  /** Microseconds of CPU, and for how many sends. The clock behind it ticks in ms: only sums of many say something. */
  readonly planned: number;
  readonly sends: number;
}

/** Of this thread; before Node 23.9 time on the clock, which counts what others do on a busy machine. */
function cpuUs(): number {
  if (process.threadCpuUsage === undefined) return 1_000 * performance.now();
  const { user, system } = process.threadCpuUsage();
  return user + system;
}

export class RootCost {
  readonly #frame = new FrameBuilder(new WireTable([mesh.InstructIntent, mesh.TurnIntent]));
  readonly #ids = idSource('000000000001', 1);
  readonly #said = new Map<string, number>();
  /** Since the last operation was over. */
  #plannedUs = 0;
  #sends = 0;

  readonly plan: typeof planArrival = (estimator, request) => {
    const began = cpuUs();
    const planned = planArrival(estimator, request);
    this.#plannedUs += cpuUs() - began;
    if (planned.ok) this.#sends += planned.plan.order.length;
    return planned;
  };

  /** As a host sends it: after a commit that it depends on, and with its cause where somebody's word was one. */
  said({ contract, data, audience, subject }: Draft, isCaused: boolean): void {
    const { operation } = data as mesh.Instruct | mesh.Turn;
    const bare = { ...(data as object), ...('payload' in (data as object) ? { payload: null } : {}) };
    const empty = this.#frame.bytes;
    const id = this.#ids.next();
    const causation = isCaused ? id : null;
    const spoken = { id, causation, source: `${audience}/mesh`, audience, subject, time: 0, dependsOn: 1 };
    const added = this.#frame.add(makeEnvelope(contract, bare, spoken));
    assert(added === 'added', `what a root says goes into a frame: ${JSON.stringify(added)}`);
    const run = operation.split('#', 1)[0]!;
    this.#said.set(run, (this.#said.get(run) ?? 0) + this.#frame.bytes - empty);
    this.#frame.clear();
  }

  /** Of an operation that is over. */
  of(operation: string): Cost {
    const cost = { said: this.#said.get(operation) ?? 0, planned: Math.round(this.#plannedUs), sends: this.#sends };
    this.#said.delete(operation);
    [this.#plannedUs, this.#sends] = [0, 0];
    return cost;
  }
}
