/** The error that memory operations reject with. */
import { memory } from '../../contracts/index.ts';

/** A memory operation was rejected. `reason` is a stable code; `message` gives the cause. */
export class MemoryRefused extends Error {
  override readonly name = 'MemoryRefused';
  readonly reason: memory.MemoryRefusal;

  constructor(reason: memory.MemoryRefusal, message: string) {
    super(message);
    this.reason = reason;
  }
}
