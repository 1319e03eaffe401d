/**
 * The states of a message at one agent (an item), and the conversion of a stored item into a row
 * for listings. Does no I/O.
 */
import type { Json } from '../../../core/kernel/index.ts';
import {
  BROKER_AGENT,
  type FlowMessage,
  isSystemAgent,
  type ItemRecord,
  OUTPUT_AGENT,
  TOOL_AGENT,
} from '../engine/core/index.ts';

/**
 * The states of an unfinished item, in order of precedence. One input can cause several items, and
 * its own state is the first in this list that any of them has.
 */
export const OPEN_STATES = ['approval', 'running', 'waiting', 'queued'] as const;
const FINAL_STATES = ['completed', 'failed', 'cancelled'] as const;
export type MessageState = (typeof OPEN_STATES)[number] | (typeof FINAL_STATES)[number];
export const MESSAGE_STATES: readonly MessageState[] = [...OPEN_STATES, ...FINAL_STATES];

export interface MessageRow {
  readonly id: string;
  readonly agent: string;
  readonly type: string;
  readonly state: MessageState;
  /** When the message reached the agent or, if that is unknown, when it finished. */
  readonly at: number;
  /** The last error. */
  readonly error: string | null;
}

/** Returns null for an item that is only a placeholder for one in another partition. */
export function toMessageRow(key: string, value: Json): MessageRow | null {
  // In version 1 of the record format, the item contains the whole `message`.
  const { agent, type, message, at, wait, running, remote, tries, delayed } =
    value as unknown as ItemRecord & {
      message?: FlowMessage;
    };
  if (remote !== undefined) return null;
  const state =
    wait === 'approval'
      ? wait
      : wait === 'suspended' || delayed !== undefined
        ? 'waiting'
        : running
          ? 'running'
          : 'queued';
  return {
    id: key.slice(-32),
    agent,
    type: message?.type ?? type,
    state,
    at,
    error: tries.at(-1)?.detail ?? null,
  };
}

export function isFinal(state: string): boolean {
  return FINAL_STATES.some((one) => one === state);
}

/**
 * Whether a row appears in listings. The items of Skein's built-in system agents are hidden, unless
 * they have failed, wait for approval, or are requests that shards bid for (`BROKER_AGENT`).
 */
export function isListed({ agent, state }: Pick<MessageRow, 'agent' | 'state'>): boolean {
  return (
    !isSystemAgent(agent) ||
    agent === BROKER_AGENT ||
    state === 'failed' ||
    ((agent === OUTPUT_AGENT || agent === TOOL_AGENT) && state === 'approval')
  );
}
