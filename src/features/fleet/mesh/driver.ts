/**
 * Runs one of the mesh's deterministic state machines in real time. It polls the machine for
 * effects once after each burst of inputs, and at the machine's next deadline.
 */
import type { Machine } from './core/index.ts';
import { Alarm, type MeshClock } from './alarm.ts';

export class Driver<Input, Effect> {
  readonly #machine: Machine<Input, Effect>;
  readonly #clock: MeshClock;
  readonly #perform: (effect: Effect) => void;
  readonly #alarm: Alarm;
  #isClosed = false;

  /** Use the precision `exact` for a machine that commits actions at a target time. */
  constructor(
    machine: Machine<Input, Effect>,
    clock: MeshClock,
    perform: (effect: Effect) => void,
    precision: 'exact' | 'coarse' = 'coarse',
  ) {
    this.#machine = machine;
    this.#clock = clock;
    this.#perform = perform;
    this.#alarm = new Alarm(clock, () => this.poll(), precision);
    this.#alarm.set(-Infinity);
  }

  handle(input: Input): void {
    if (this.#isClosed) return;
    this.#machine.handle(input, this.#clock());
    this.#alarm.set(-Infinity);
  }

  /** Polls soon, because something that the machine reads through its options has changed. */
  wake(): void {
    if (!this.#isClosed) this.#alarm.set(-Infinity);
  }

  poll(): void {
    if (this.#isClosed) return;
    const effects = this.#machine.poll(this.#clock());
    const next = this.#machine.wakeAt();
    // Set before the effects, which may feed in an input and set the alarm again.
    this.#alarm.set(next === Infinity ? null : next);
    for (const effect of effects) if (!this.#isClosed) this.#perform(effect);
  }

  close(): void {
    this.#isClosed = true;
    this.#alarm.set(null);
  }
}
