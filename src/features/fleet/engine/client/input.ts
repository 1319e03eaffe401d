import type { Id, Json } from '../../../../core/kernel/index.ts';
import type { TraceContext } from '../../../../core/ports/index.ts';
import type { InputOptions } from '../core/index.ts';

/** A validated input with its id and its idempotency key. It can be serialized as JSON. */
export interface Input extends TraceContext {
  readonly type: string;
  readonly value: Json;
  readonly id: Id;
  readonly idempotencyKey: string;
  /** The only agent that receives the input. That agent has to offer the contract. */
  readonly to?: string;
  readonly causation?: Id;
  readonly person?: string;
  readonly options?: InputOptions;
  /** The work id that the sender chose. */
  readonly workId?: string;
  /**
   * The chosen id stays outside its user's namespace. Skein has generated it, so no other user has
   * it.
   */
  readonly isIdCommon?: true;
}
