/**
 * Replaces an agent's state from outside its handler, so that it also works while a halt keeps
 * handlers from running. It is a compare-and-swap, which does nothing if the state has changed or a
 * handler is using it. The sender reads the state again to learn the outcome.
 */
import type { RecordsInput } from '../../../../core/ports/index.ts';
import {
  PARTS_MAX,
  STATE_TABLE,
  stateOwner,
  statePrefix,
  type StateReplacement,
  type States,
  stateVersion,
} from './state.ts';
import type { ColdEffects } from './tables.ts';
import type { Workload } from './workload.ts';

export const REPLACE_READ = '#replace ';

export class StateReplacements {
  readonly #work: Workload;
  readonly #states: States;
  /**
   * The requests whose state is being read, by the key of that read. The key is journaled, so it
   * must not name the state.
   */
  readonly #requests = new Map<string, StateReplacement>();
  #reads = 0;

  constructor(work: Workload, states: States) {
    this.#work = work;
    this.#states = states;
  }

  handle(request: StateReplacement, out: ColdEffects): void {
    const key = REPLACE_READ + (this.#reads += 1);
    this.#requests.set(key, request);
    out.read(key, {
      table: STATE_TABLE,
      prefix: statePrefix(stateOwner(request.agent, request.lane).owner),
      limit: PARTS_MAX,
    });
  }

  /**
   * The read reflects every write so far, so nothing can come between the comparison and the
   * change.
   */
  read({ key, records }: RecordsInput, out: ColdEffects): void {
    const { agent, lane, version, change, entry } = this.#requests.get(key)!;
    this.#requests.delete(key);

    // A running handler would overwrite the change. A waiting one reads the state when it starts.
    const first = this.#work.lines.get(agent)?.first(lane);
    const isInUse = first !== undefined && this.#work.items.get(first)?.record.running === true;
    if (isInUse || stateVersion(records.map(({ value }) => value)) !== version) return;
    this.#states.change(stateOwner(agent, lane).owner, change, records.length, out);
    out.audit(entry);
  }
}
