/** Types that tie a message to the contracts of its agent or fleet. */
import type { Contract } from '../../../../core/protocol/index.ts';
import type { FlowMessage } from '../core/index.ts';

/** Accepts a contract whose type name `N` is one of `Types`, or is only known at run time. */
export type Accepted<N extends string, Types extends string> =
  | { readonly type: Types }
  | (string extends N ? unknown : never);

/** A message of one of the contracts `C`. Comparing its `type` narrows its `data`. */
export type MessageOf<C> =
  C extends Contract<infer T>
    ? FlowMessage & { readonly type: C['type']; readonly data: T }
    : never;
