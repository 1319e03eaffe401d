/** One message at one agent, from its item while it is unfinished and from the ledger afterwards. Pure. */
import type { Json } from '../../../core/kernel/index.ts';
import type { RecordedDecision } from '../../../platform/host-decisions.ts';
import { type FlowMessage, isSystemAgent, type ItemRecord, OUTPUT_AGENT, TOOL_AGENT } from '../../flow/core/index.ts';

/** In the order in which they decide the state of an input. */
export const OPEN_STATES = ['approval', 'running', 'waiting', 'queued'] as const;
export const FINAL_STATES = ['completed', 'failed', 'cancelled'] as const;
export type MessageState = (typeof OPEN_STATES)[number] | (typeof FINAL_STATES)[number];

export interface MessageRow {
  readonly id: string;
  /** Both are null for a cancellation, which covers everything that the message caused. */
  readonly agent: string | null;
  readonly type: string | null;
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

/** Null for a decision that ends no message. */
export function rowOfDecision({ at, body }: RecordedDecision): MessageRow | null {
  const { message: id, agent = null, took: type = null, detail = null } = body as Readonly<Record<string, string | undefined>>;
  const state = 'said' in body ? 'completed' : 'gave_up' in body ? 'failed' : 'cancelled' in body ? 'cancelled' : null;
  return id === undefined || state === null ? null : { id, agent, type, state, at, error: detail };
}

/** The work of Skein's own agents is listed only if it needs a person. */
export function isListed({ agent, state }: MessageRow): boolean {
  return (
    agent === null ||
    !isSystemAgent(agent) ||
    state === 'failed' ||
    ((agent === OUTPUT_AGENT || agent === TOOL_AGENT) && state === 'approval')
  );
}
