/**
 * Measures what an operation costs the root of a mesh: the bytes that it sends to the coordinators of the sectors, and the CPU
 * time for planning when to instruct each agent. This is done outside the mesh's actor, which is deterministic and knows neither
 * clocks nor the wire format.
 */
import { mesh } from '../../core/contracts/index.ts';
import { assert, idSource } from '../../core/kernel/index.ts';
import { planArrival } from './core/index.ts';
import type { Draft } from '../../core/ports/index.ts';
import { FrameBuilder, makeEnvelope, WireTable } from '../../core/protocol/index.ts';

export interface Cost {
  /** The bytes sent, as encoded for the wire and without the user's payload. */
  readonly said: number;
  /**
   * The CPU time for planning `sends` messages, in microseconds. The clock has millisecond resolution, so only sums over many
   * operations are meaningful.
   */
  readonly planned: number;
  readonly sends: number;
}

/**
 * Returns this thread's CPU time. Before Node 23.9 it falls back to elapsed time, which includes other work on a busy machine.
 */
function cpuUs(): number {
  if (process.threadCpuUsage === undefined) return 1_000 * performance.now();
  const { user, system } = process.threadCpuUsage();
  return user + system;
}

export class RootCost {
  readonly #frame = new FrameBuilder(new WireTable([mesh.InstructIntent, mesh.TurnIntent]));
  readonly #ids = idSource('000000000001', 1);
  readonly #sentBytes = new Map<string, number>();
  /** The planning time and sends since the last operation ended. */
  #plannedUs = 0;
  #sends = 0;

  /** Calls the mesh's planner, `planArrival`, and records its CPU time and the number of messages that it planned. */
  readonly plan: typeof planArrival = (estimator, request) => {
    const began = cpuUs();
    const planned = planArrival(estimator, request);
    this.#plannedUs += cpuUs() - began;
    if (planned.ok) this.#sends += planned.plan.order.length;
    return planned;
  };

  /**
   * Adds the encoded size of an outgoing message to its operation's total. To get a realistic size, it builds the envelope as a
   * host would: with `dependsOn` and, if another message caused this one (`isCaused`), a causation id.
   */
  recordSend({ contract, data, audience, subject }: Draft, isCaused: boolean): void {
    const { operation } = data as mesh.Instruct | mesh.Turn;
    const withoutPayload = { ...(data as object), ...('payload' in (data as object) ? { payload: null } : {}) };
    const bytesBefore = this.#frame.bytes;
    const id = this.#ids.next();
    const causation = isCaused ? id : null;
    const metadata = { id, causation, source: `${audience}/mesh`, audience, subject, time: 0, dependsOn: 1 };
    const added = this.#frame.add(makeEnvelope(contract, withoutPayload, metadata));
    assert(added === 'added', `what a root says goes into a frame: ${JSON.stringify(added)}`);
    // A message names one phase, as `<operation>#<phase number>`. The total is for the whole operation.
    const operationId = operation.split('#', 1)[0]!;
    this.#sentBytes.set(operationId, (this.#sentBytes.get(operationId) ?? 0) + this.#frame.bytes - bytesBefore);
    this.#frame.clear();
  }

  /** Returns the cost of a finished operation, and resets the counters. */
  take(operation: string): Cost {
    const cost = { said: this.#sentBytes.get(operation) ?? 0, planned: Math.round(this.#plannedUs), sends: this.#sends };
    this.#sentBytes.delete(operation);
    this.#plannedUs = 0;
    this.#sends = 0;
    return cost;
  }
}
