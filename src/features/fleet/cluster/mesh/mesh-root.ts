/**
 * Runs the root of the mesh, the coordinator of all nodes' members, for one term (one tenure of the
 * root lease). It drives the `Root` state machine, sends its frames and performs its database
 * writes.
 */
import { randomUUID } from 'node:crypto';
import { errorMessage } from '../../../../core/kernel/index.ts';
import {
  type Frame,
  type OperationRecords,
  Root,
  type RootEffect,
  type RootInput,
} from '../../mesh/core/index.ts';
import type { MeshClock } from '../../mesh/alarm.ts';
import { Driver } from '../../mesh/driver.ts';
import type { MeshLink } from '../../mesh/link.ts';
import type { MeshTables } from './mesh-tables.ts';
import { storeWithoutReasons } from '../../mesh/stored-reasons.ts';

export interface RootOptions {
  readonly term: number;
  readonly tables: MeshTables;
  readonly clock: MeshClock;
  readonly registry: Pick<Parameters<MeshLink['start']>[0], 'enrolled' | 'refreshEnrolled'>;
  hasLease(): boolean;
  send(node: string, frame: Frame): void;
  /** Called when the result of an operation has been stored. */
  onFinished(id: string, stored: OperationRecords): void;
}

export class RunningRoot {
  readonly term: number;
  readonly #options: RootOptions;
  readonly #driver: Driver<RootInput, RootEffect>;
  #isStopped = false;

  constructor(options: RootOptions) {
    this.term = options.term;
    this.#options = options;
    const root = new Root({
      incarnation: randomUUID(),
      enrolled: (selection) => options.registry.enrolled(selection),
    });
    this.#driver = new Driver(root, options.clock, (effect) => this.#perform(effect));
  }

  /**
   * Stays false once the node has lost its lease, even briefly, because another root may have run
   * in the meantime.
   */
  get isRunning(): boolean {
    if (!this.#options.hasLease()) this.stop();
    return !this.#isStopped;
  }

  handle(input: RootInput): void {
    this.#driver.handle(input);
  }

  stop(): void {
    this.#isStopped = true;
    this.#driver.close();
  }

  #perform(effect: RootEffect): void {
    if (!this.isRunning) return;
    if (effect.type === 'send') return this.#options.send(effect.node, effect.frame);
    const { id, records } = effect;
    const storing = storeWithoutReasons(id, records, async (kept) => {
      const stored = await this.#options.tables.store(id, kept, this.term);
      if (kept.result !== undefined) this.#options.onFinished(id, stored);
      return stored;
    });
    // An operation starts with a read, and must then know of every member that has enrolled.
    const isRead = Object.keys(records).length === 0;
    Promise.all([
      storing,
      isRead ? this.#options.registry.refreshEnrolled() : Promise.resolve(),
    ]).then(
      ([stored]) => {
        this.handle({ type: 'stored', id, records: stored });
      },
      (error: unknown) => this.handle({ type: 'store-failed', id, message: errorMessage(error) }),
    );
  }
}
