/** The error that memory operations reject with. */
import type { memory } from '../../core/contracts/index.ts';
import { InvalidOptionError, SkeinError } from '../../core/kernel/errors.ts';
import type { Agreement } from './consensus/consensus-options.ts';

/**
 * A memory operation was rejected. `reason` is a stable code for the kind of rejection; `message`
 * gives the cause.
 */
export class MemoryRefused extends SkeinError {
  override readonly name = 'MemoryRefused';
  readonly reason: memory.MemoryRefusal;
  /**
   * Set by `learnWithConsensus`: the id and status of the proposal that was stored but not agreed.
   */
  declare readonly agreement?: Agreement;

  constructor(reason: memory.MemoryRefusal, message: string, agreement?: Agreement) {
    super('memory-refused', message, {
      retryable: reason === 'unavailable' || reason === 'frozen',
    });
    this.reason = reason;
    if (agreement !== undefined) this.agreement = agreement;
  }
}

/**
 * Throws if an argument has a `user` that is undefined, as from a session without an id. The call
 * would otherwise act for everyone. A remote client must check before it sends, because JSON drops
 * the field.
 */
export function refuseUndefinedUser(method: string, ...args: readonly unknown[]): void {
  for (const one of args) {
    if (typeof one === 'object' && one !== null && 'user' in one && one.user === undefined) {
      throw new InvalidOptionError(
        `${method}: "user" is undefined: pass the user's id, or leave the field out to act for no user`,
      );
    }
  }
}
