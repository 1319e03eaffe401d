/**
 * Calls the callbacks that a program passed to `openShard`, so that neither a throw nor a rejection reaches the host or ends the
 * process. Errors go to `onError`, or become process warnings.
 */
import { errorMessage, SkeinError } from '../../core/kernel/index.ts';
import type { ShardOptions } from './types.ts';

export class Callbacks {
  readonly #shard: string;
  readonly #onError: ShardOptions['onError'];

  constructor(shard: string, onError: ShardOptions['onError']) {
    this.#shard = shard;
    this.#onError = onError;
  }

  /** Calls the callback synchronously, and never rejects. */
  async call(name: string, callback: () => unknown): Promise<void> {
    try {
      await callback();
    } catch (cause) {
      await this.report(
        new SkeinError('callback-failed', `${name} of shard ${this.#shard} failed: ${errorMessage(cause)}`, { cause }),
      );
    }
  }

  async report(error: Error): Promise<void> {
    if (this.#onError === undefined) return process.emitWarning(error);
    try {
      await Promise.resolve(this.#onError(error));
    } catch (thrown) {
      process.emitWarning(`onError of shard ${this.#shard} failed (${errorMessage(thrown)}) while handling: ${error.message}`);
    }
  }
}
