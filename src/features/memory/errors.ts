/** The error that memory operations reject with. */
import type { memory } from '../../contracts/index.ts';
import { SkeinError } from '../../kernel/errors.ts';

/** A memory operation was rejected. `reason` is a stable code for the kind of rejection; `message` gives the cause. */
export class MemoryRefused extends SkeinError {
  override readonly name = 'MemoryRefused';
  readonly reason: memory.MemoryRefusal;

  constructor(reason: memory.MemoryRefusal, message: string) {
    super('memory-refused', message, { retryable: reason === 'unavailable' || reason === 'frozen' });
    this.reason = reason;
  }
}
