/** The typed id of a message. */
import type { Id } from '../../core/kernel/index.ts';

/** The id of an input, as 32 hexadecimal digits. Its type carries that of the input's result. */
export type MessageId<R = unknown> = Id & { readonly '~result'?: R };
