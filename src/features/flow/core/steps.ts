/**
 * What a running handler and the flow actor exchange. The handler sends requests, and the actor appends entries to the message's
 * step log. A handler numbers its operations in the order in which it starts them; the log has the order in which they ended.
 */
import type { Json, Millis } from '../../../kernel/index.ts';
import type { Spend } from './budgets.ts';

export type OperationKind = 'step' | 'sleep' | 'signal' | 'call' | 'callAll';

/** Identifies an operation of a handler. `at` is its position, from 0. */
export interface Operation {
  readonly at: number;
  readonly kind: OperationKind;
  /** The name of the step or signal, or the type of the called contract. Empty for a sleep. */
  readonly name: string;
}

export interface StoredError {
  /** `step`: thrown by the step's function. The others end a call or a message. */
  readonly kind: 'step' | 'failed' | 'cancelled' | 'deadlock';
  readonly message: string;
  readonly reason?: string;
  /** Of a step's error: its name and its other fields that are numbers, booleans or short strings. */
  readonly fields?: Readonly<Record<string, Json>>;
  /** A step threw an error that forbids a retry. */
  readonly isFinal?: true;
}

/** How an operation or a message ended. Without either field it has no value, like a sleep or a signal that did not come. */
export interface Ending {
  readonly value?: Json;
  readonly error?: StoredError;
}

export type StepEntry =
  | (Operation & { readonly is: 'begun' })
  /** `until`: the deadline of a wait that a signal ended. */
  | (Operation & Ending & { readonly is: 'ended'; readonly until?: Millis })
  /** One result of a `callAll`. */
  | { readonly is: 'part'; readonly at: number; readonly index: number; readonly value: Json }
  /** A failed step that the next attempt runs again, or a wait that starts again because its signal was invalid. */
  | { readonly is: 'forgotten'; readonly at: number };

export type StepRequest =
  | (Operation & Ending & { readonly do: 'store' })
  | (Operation & { readonly do: 'wait'; readonly ms: number | null; readonly until?: Millis })
  /** The arguments were staged before. */
  | (Operation & { readonly do: 'call'; readonly concurrency: number })
  /** Part of a list that may be too long for one message. The actor keeps it in memory until the list is used. */
  | { readonly do: 'stage'; readonly at: number; readonly list: readonly Json[] }
  /** `discarded`: why the signal that ended this wait is invalid. */
  | { readonly do: 'forget'; readonly at: number; readonly discarded?: string }
  | { readonly do: 'spend'; readonly spend: Spend }
  /** Only delivers `Report.trace`. */
  | { readonly do: 'trace' };

/** The names of the signals of one message. */
export interface SignalState {
  /** Sent, and not received yet. */
  readonly kept: readonly string[];
  readonly awaited: readonly string[];
}

/** A request with the item and the run that it comes from. `trace` becomes `ItemRecord.trace`. */
export type Report = StepRequest & { readonly key: string; readonly run: number; readonly trace?: string };

/** The position under which a handler stages the messages that it emits. */
export const EMITTED = -1;

export const STEP_TABLE = 'step';

export function stepKey(itemKey: string, index: number): string {
  return `${itemKey}/${String(index).padStart(8, '0')}`;
}

/** Splits a key of `STEP_TABLE`. */
export function parseStepKey(key: string): readonly [itemKey: string, index: number] {
  return [key.slice(0, -9), Number(key.slice(-8))];
}
