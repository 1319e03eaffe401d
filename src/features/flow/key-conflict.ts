/** Reports an input whose idempotency key belongs to an earlier message with different data. */
import { SkeinError } from '../../core/kernel/index.ts';
import type { Receipt } from './flow.ts';
import type { SendOptions } from './send-options.ts';

/** Warns that a flow has ignored such an input. `first` is the earlier message. */
export function warnOfConflict(type: string, first: string): void {
  process.emitWarning(`a ${type} was ignored: message ${first} has its idempotency key, but different data`, 'SkeinWarning');
}

/** Returns the id of the message whose result a `call` waits for. Throws for a conflict, since that result answers another request. */
export function calledId(type: string, { id, conflict }: Receipt, options: string | SendOptions | undefined): Receipt['id'] {
  if (conflict !== true || (typeof options === 'object' && options.onConflict === 'first')) return id;
  throw new SkeinError(
    'idempotency-conflict',
    `a ${type} was not sent: message ${id} has its id or idempotency key, but different data`,
  );
}
