/**
 * Validates the frames and messages that a mesh coordinator receives from member hosts (the
 * processes that run members), because any local process may connect as one.
 */
import { isPlainObject } from '../../../../../core/kernel/index.ts';
import { STRATEGY } from '../conflicts.ts';
import type { Frame, HostToSector } from './messages.ts';

type Check = (value: unknown) => boolean;

export function isFrame(value: unknown): value is Frame {
  return FRAME(value);
}

export function isHostMessage(value: unknown): value is HostToSector {
  return isPlainObject(value) && (MESSAGES.get(value['type'])?.(value) ?? false);
}

const text: Check = (value) => typeof value === 'string';
/** Bounded, so that sums and products of times stay finite. */
const time: Check = (value) =>
  typeof value === 'number' && Math.abs(value) <= Number.MAX_SAFE_INTEGER;
const duration: Check = (value) => time(value) && (value as number) >= 0;
const count: Check = (value) => duration(value) && Number.isInteger(value);

function optional(check: Check): Check {
  return (value) => value === undefined || check(value);
}

function list(check: Check): Check {
  return (value) => Array.isArray(value) && value.every(check);
}

function oneOf(...values: readonly unknown[]): Check {
  return (value) => values.includes(value);
}

function shape(fields: Readonly<Record<string, Check>>): Check {
  const checks = Object.entries(fields);
  return (value) => isPlainObject(value) && checks.every(([key, check]) => check(value[key]));
}

const FRAME = shape({
  session: text,
  accepted: optional(text),
  ack: optional(count),
  seq: optional(count),
  ping: optional(time),
  pong: optional((value) => Array.isArray(value) && value.length === 3 && value.every(time)),
});

const SPEC = shape({
  name: text,
  actions: list(text),
  labels: optional((value) => isPlainObject(value) && Object.values(value).every(text)),
  pool: optional(text),
});

const RESULT = shape({
  name: text,
  outcome: oneOf('committed', 'aborted', 'missed', 'failed', 'unknown'),
  reason: optional(text),
  conflict: oneOf(undefined, ...Object.keys(STRATEGY)),
  fault: oneOf(undefined, 'threw', 'hung'),
  prepareMs: optional(duration),
  lateMs: optional(time),
  clockBoundMs: optional(duration),
});

const MESSAGES = new Map<unknown, Check>([
  ['join', shape({ members: list(SPEC) })],
  ['leave', shape({ members: list(text) })],
  [
    'votes',
    shape({
      run: text,
      prepared: count,
      declined: count,
      conflicts: optional(count),
      committed: optional(count),
    }),
  ],
  ['report', shape({ run: text, members: list(RESULT), decisionLateMs: duration })],
]);
