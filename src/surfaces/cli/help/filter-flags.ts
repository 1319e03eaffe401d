/** The flags that select messages and dead letters. */
import type { Flags } from '../../shared/flags.ts';

export const MESSAGE_FILTER: Flags = {
  search: { type: 'string', value: 'TEXT', help: 'Only with this id, key, user or attribute value, or these words in the error' },
  id: { type: 'string', value: 'ID', help: 'Only this message, and those that it caused if it is an input' },
  key: { type: 'string', value: 'KEY', help: 'Only with this ordering or idempotency key' },
  user: { type: 'string', value: 'ID', help: 'Only of this end user' },
  attribute: { type: 'string', multiple: true, value: 'NAME=VALUE', help: 'Only with this attribute' },
  error: { type: 'string', value: 'WORDS', help: 'Only with these words in the error, its class or its step' },
  agent: { type: 'string', value: 'NAME', help: 'Only at this agent' },
  type: { type: 'string', value: 'TYPE', help: 'Only of this contract' },
  since: { type: 'string', value: 'TIME', help: 'Only from this age or time, such as 2h or 2026-01-31T09:00Z' },
  until: { type: 'string', value: 'TIME', help: 'Only before this age or time' },
};

export const MESSAGE_STATE: Flags = {
  state: {
    type: 'string',
    value: 'STATE',
    choices: ['open', 'queued', 'running', 'waiting', 'approval', 'completed', 'failed', 'cancelled'],
    help: 'Only in this state; `open` is any unfinished one',
  },
};
