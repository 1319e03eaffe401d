/** One message at one agent, and its states. Pure. */
import type { Json } from '../../../core/kernel/index.ts';
import {
  BROKER_AGENT,
  type FlowMessage,
  isSystemAgent,
  type ItemRecord,
  OUTPUT_AGENT,
  TOOL_AGENT,
} from '../../flow/core/index.ts';

/** In the order in which they decide the state of an input. */
export const OPEN_STATES = ['approval', 'running', 'waiting', 'queued'] as const;
const FINAL_STATES = ['completed', 'failed', 'cancelled'] as const;
export type MessageState = (typeof OPEN_STATES)[number] | (typeof FINAL_STATES)[number];
export const MESSAGE_STATES: readonly MessageState[] = [...OPEN_STATES, ...FINAL_STATES];

export interface MessageRow {
  readonly id: string;
  readonly agent: string;
  readonly type: string;
  readonly state: MessageState;
  /** When it reached the agent, or else when it finished. */
  readonly at: number;
  /** The last error. */
  readonly error: string | null;
}

/** Null for an item that only stands in for one in another partition. */
export function rowOfItem(key: string, value: Json): MessageRow | null {
  // Record version 1 kept the message in the item.
  const { agent, type, message, at, wait, running, remote, tries, delayed } = value as unknown as ItemRecord & {
    message?: FlowMessage;
  };
  if (remote !== undefined) return null;
  const state =
    wait === 'approval' ? wait : wait === 'suspended' || delayed !== undefined ? 'waiting' : running ? 'running' : 'queued';
  return { id: key.slice(-32), agent, type: message?.type ?? type, state, at, error: tries.at(-1)?.detail ?? null };
}

export function isFinal(state: string): boolean {
  return FINAL_STATES.some((one) => one === state);
}

/** The work of Skein's own agents is listed only if it needs a person, or is a request for shards. */
export function isListed({ agent, state }: Pick<MessageRow, 'agent' | 'state'>): boolean {
  return (
    !isSystemAgent(agent) ||
    agent === BROKER_AGENT ||
    state === 'failed' ||
    ((agent === OUTPUT_AGENT || agent === TOOL_AGENT) && state === 'approval')
  );
}
