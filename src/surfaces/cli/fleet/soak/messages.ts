/**
 * What `skein soak` and the process of the fleet under test send each other. Inputs are numbered
 * from 1.
 */
import type { Problem } from '../../../../platform/index.ts';

export interface SoakTarget {
  readonly file: string;
  /** The file of sample inputs, or null to generate them. */
  readonly input: string | null;
  readonly home: string;
}

export type ToFleet =
  /** An input number always maps to the same data and the same idempotency key. */
  | { readonly do: 'send'; readonly input: number }
  | { readonly do: 'await'; readonly input: number; readonly id: string; readonly ageMs: number }
  | { readonly do: 'measure' | 'close' };

export interface Reading {
  /** The JavaScript heap and buffers after a garbage collection. */
  readonly heapBytes: number;
  readonly rssBytes: number;
  /** Open files and sockets, and timers that keep the process alive. */
  readonly handles: number;
  readonly queued: number;
  readonly running: number;
  /** Handlers that wait for a timer, a signal, a call or an approval. */
  readonly suspended: number;
  readonly deadLetters: number;
  readonly firstDeadLetter: string | null;
  readonly outputs: number;
  /** The number of completed messages according to the store, by agent. */
  readonly done: readonly (readonly [agent: string, count: number])[];
}

export type FromFleet =
  | { readonly is: 'up'; readonly fleet: string }
  | { readonly is: 'unusable'; readonly problem: Problem }
  | { readonly is: 'accepted'; readonly input: number; readonly id: string }
  | { readonly is: 'refused'; readonly input: number; readonly detail: string }
  /** `expired` means that the input ended, but its result was removed after `keepResultsMs`. */
  | {
      readonly is: 'ended';
      readonly input: number;
      readonly how: 'completed' | 'failed' | 'expired' | 'lost';
    }
  /** An agent's completion of a message, whether an input or an emitted one, has become durable. */
  | { readonly is: 'committed'; readonly agent: string; readonly id: string }
  | { readonly is: 'measured'; readonly reading: Reading };
