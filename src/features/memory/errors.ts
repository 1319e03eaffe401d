/** The error that memory operations reject with. */
import type { memory } from '../../core/contracts/index.ts';
import { SkeinError } from '../../core/kernel/errors.ts';
import type { Agreement } from './consensus-options.ts';

/** A memory operation was rejected. `reason` is a stable code for the kind of rejection; `message` gives the cause. */
export class MemoryRefused extends SkeinError {
  override readonly name = 'MemoryRefused';
  readonly reason: memory.MemoryRefusal;
  /** Set by `learnWithConsensus`: the id and status of the proposal that was stored but not agreed. */
  declare readonly agreement?: Agreement;

  constructor(reason: memory.MemoryRefusal, message: string, agreement?: Agreement) {
    super('memory-refused', message, { retryable: reason === 'unavailable' || reason === 'frozen' });
    this.reason = reason;
    if (agreement !== undefined) this.agreement = agreement;
  }
}
