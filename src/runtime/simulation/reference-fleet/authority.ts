/**
 * The policy gate and the halt orders of the reference fleet, a sample application on which the
 * simulation tests the runtime. The policy denies work that is marked `risky` during one time
 * window (`FleetOptions.denied`). This class remembers each halt order and when it became durable,
 * and reports any effect that starts despite a denial or a halt.
 */
import type { Millis } from '../../../core/kernel/index.ts';
import type { Gate, HaltRecord } from '../../../core/ports/index.ts';
import { LEASE_MS, type SimHalt, SimHaltRegister } from '../halt.ts';
import type { Simulation } from '../simulation.ts';
import type { FleetOptions } from './options.ts';
import type { ReportViolation } from './checkers.ts';

const POLICY_NAME = 'spine';
const GLOBAL_SCOPE = 'global';

/** The input to the policy: part of an activity's payload or of a message. */
export interface PolicyInput {
  readonly risky: boolean;
}

export class FleetAuthority {
  readonly gate: Gate;
  /** Each host's halt port, which survives its restarts. */
  readonly halts: readonly SimHalt[];
  readonly #simulation: Simulation;
  readonly #denied: FleetOptions['denied'];
  readonly #hostNames: readonly string[];
  readonly #report: ReportViolation;
  readonly #register: SimHaltRegister;
  /** The newest durable order for each scope, and when it became durable. */
  readonly #durable = new Map<string, { readonly record: HaltRecord; readonly since: Millis }>();
  #epoch = 0;

  constructor(
    simulation: Simulation,
    { denied }: FleetOptions,
    names: readonly string[],
    report: ReportViolation,
  ) {
    this.#simulation = simulation;
    this.#denied = denied;
    this.#hostNames = names;
    this.#report = report;
    this.gate = {
      policy: POLICY_NAME,
      decide: ({ kind, id, input }) => {
        const verdict = this.#denies(input as PolicyInput) ? 'deny' : 'allow';
        return { verdict, id: `${kind}/${id}`, policy: POLICY_NAME, reason: 'risky-tasks' };
      },
    };
    this.#register = new SimHaltRegister({
      timeline: simulation.timeline,
      random: simulation.random.stream('halts'),
      delayMax: () => simulation.faults.messageDelayMax,
    });
    this.halts = names.map(() => this.#register.port(() => simulation.now));
  }

  /**
   * Halts the host with the index `host`, or all hosts if it is -1, and resumes after `durationMs`.
   */
  halt(host: number, durationMs: Millis): void {
    const scope = host < 0 ? GLOBAL_SCOPE : `host/${this.#hostNames[host]!}`;
    const ends = this.#appendOrder(scope, 'HALTED');
    this.#simulation.timeline.after(
      durationMs,
      () => void this.#appendOrder(scope, 'RUNNING', ends),
    );
  }

  /**
   * Reports a violation if an effect starts on a host although it should not. There are three
   * cases:
   * - The policy denies it.
   * - The host has received a halt. `received` has its halt orders, by scope.
   * - A halt has been durable for `LEASE_MS`. Until then, a host that has not received it may still
   *   act on its permission lease.
   */
  checkEffect(
    host: number,
    what: string,
    input: PolicyInput,
    received: ReadonlyMap<string, HaltRecord>,
  ): void {
    if (this.#denies(input)) this.#report('gate', `${what} while it is denied`);
    const { now } = this.#simulation;
    for (const scope of [GLOBAL_SCOPE, `host/${this.#hostNames[host]!}`]) {
      if (received.get(scope)?.state === 'HALTED') {
        this.#report('halt', `${what} on host ${host}, which had received the halt of ${scope}`);
      }
      const durable = this.#durable.get(scope);
      if (durable?.record.state === 'HALTED' && now >= durable.since + LEASE_MS) {
        this.#report(
          'halt',
          `${what} on host ${host}, ${now - durable.since} ms after the halt of ${scope} was durable`,
        );
      }
    }
  }

  /** Appends an order and returns its epoch. `ends` is the epoch of the halt that it lifts. */
  #appendOrder(scope: string, state: HaltRecord['state'], ends?: number): number {
    this.#epoch += 1;
    const { now } = this.#simulation;
    const order = { scope, epoch: this.#epoch, state, by: 'operator', reason: 'drill', at: now };
    const record: HaltRecord = ends === undefined ? order : { ...order, ends };
    this.#register.append(record, () => {
      this.#simulation.record('halt', scope, record.epoch);
      const known = this.#durable.get(scope);
      if (known === undefined || known.record.epoch < record.epoch) {
        this.#durable.set(scope, { record, since: this.#simulation.now });
      }
    });
    return record.epoch;
  }

  #denies({ risky }: PolicyInput): boolean {
    const [from, until] = this.#denied;
    return risky && this.#simulation.now >= from && this.#simulation.now < until;
  }
}
