/** The typed id of a message. */
import type { Id } from '../../../../core/kernel/index.ts';

/**
 * The id of an input, as 32 hexadecimal digits. `R` is the type of the input's result, and exists
 * only at compile time.
 */
export type MessageId<R = unknown> = Id & { readonly '~result'?: R };
