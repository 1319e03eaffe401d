/** What an external agent returned, as the key registry checks it. */
import type { SigningContext } from './statement.ts';

export interface ExternalResult {
  readonly agent: string;
  readonly partition: number;
  /** Names the program in errors. */
  readonly label: string;
  /** Whether each node runs a program of its own, with its own key. */
  readonly isPerNode: boolean;
  readonly context: SigningContext;
  /** When the request was sent, in milliseconds since the epoch. */
  readonly sentAt: number;
  /** Null for an unsigned result. `json` has the signed bytes, and `value` their parsed form. */
  readonly signed: {
    readonly presented: unknown;
    readonly json: string | Uint8Array;
    readonly value: unknown;
  } | null;
}
