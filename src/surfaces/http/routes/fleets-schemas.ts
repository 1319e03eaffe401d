/** The responses about fleets, their messages and shards. Times are milliseconds since the epoch. */
import type { Static, TSchema } from 'typebox';
import { Type } from '../../../core/protocol/index.ts';
import { Page } from '../pagination.ts';

const orNull = <T extends TSchema>(schema: T) => Type.Union([schema, Type.Null()]);
const [Text, Count] = [Type.String(), Type.Number()];
const [Texts, MaybeText, MaybeCount] = [Type.Array(Text), orNull(Text), orNull(Count)];
const Notes = Type.Array(Text, { description: 'What is missing from this answer, in sentences' });
const Spend = Type.Object({ tokens: Count, usd: Count });
const Tally = Type.Object({ attempts: Count, failed: Count, late: Count });

const Budget = orNull(
  Type.Object({
    limit: orNull(Type.Object({ tokens: Type.Optional(Count), usd: Type.Optional(Count), perMs: Type.Optional(Count) })),
    used: Spend,
    total: Spend,
    reserved: Type.Optional(Spend),
    exhausted: Type.Boolean(),
    resumesAt: MaybeCount,
  }),
);

const counts = {
  queued: Count,
  running: Count,
  waiting: Type.Number({ description: 'For a timer, a signal or a call' }),
  approval: Count,
  completed: Count,
  failed: Type.Number({ description: 'Messages that ever became dead letters' }),
};

export const FleetRow = Type.Object({
  name: Text,
  kind: Type.Enum(['fleet', 'flow', 'cluster']),
  state: Type.Enum(['running', 'stopped', 'frozen', 'reducing', 'halted', 'partly halted']),
  ...counts,
  budget: Budget,
});

export const FleetList = Type.Object({ ...Page(FleetRow).properties, notes: Notes });

export const FleetDetail = Type.Object({
  ...FleetRow.properties,
  readAt: Count,
  inputs: Texts,
  outputs: Texts,
  agents: Type.Array(
    Type.Object({
      name: Text,
      inputs: Texts,
      outputs: Texts,
      ...counts,
      failedAttempts: Count,
      p50Ms: MaybeCount,
      p95Ms: MaybeCount,
      sloMs: MaybeCount,
      budget: Budget,
      canary: orNull(
        Type.Object({
          version: Text,
          state: Type.Enum(['trying', 'promoted', 'rolled-back']),
          percent: Count,
          since: Count,
          reason: Text,
          stable: Tally,
          candidate: Tally,
        }),
      ),
    }),
  ),
  nodes: Type.Array(
    Type.Object({ name: Text, state: Type.Enum(['up', 'draining', 'dead']), machine: Text, labels: Texts, startedAt: Count }),
  ),
  partitions: Type.Array(Type.Object({ name: Text, node: MaybeText, open: MaybeCount, deadLetters: MaybeCount })),
  notes: Notes,
});

export const MessageState = Type.Enum(['queued', 'running', 'waiting', 'approval', 'completed', 'failed', 'cancelled']);

export const Value = Type.Union([
  Type.Object({
    state: Type.Literal('shown'),
    json: Type.Unknown(),
    hidden: Type.Array(Text, { description: 'The encrypted fields whose values were replaced' }),
  }),
  Type.Object({ state: Type.Literal('large'), bytes: Count }),
  Type.Object({ state: Type.Literal('missing'), reason: Text }),
]);

export const Thrown = Type.Object({
  name: Text,
  message: Text,
  stack: Type.Optional(Text),
  cause: Type.Optional(Type.Unknown({ description: 'Its cause, with the same fields' })),
});

const Event = Type.Object({
  id: Text,
  kind: Type.Enum(['message', 'attempt', 'step', 'sleep', 'signal', 'call', 'approval', 'dead-letter', 'cancel']),
  name: Text,
  agent: MaybeText,
  message: Text,
  at: Count,
  durationMs: MaybeCount,
  status: Text,
  detail: Text,
  error: Type.Optional(Thrown),
  usage: orNull(Spend),
  ledger: Text,
  entry: MaybeCount,
  value: orNull(Value),
});

export const MessageTimeline = Type.Object({
  correlation: Text,
  type: MaybeText,
  idempotencyKey: MaybeText,
  traceId: MaybeText,
  state: MessageState,
  awaited: Type.Array(Text, { description: 'The signals that its handlers wait for' }),
  deadLetters: Type.Array(
    Type.Object({ ledger: Text, key: Text, agent: Text, type: Text, detail: Text, resumes: Type.Boolean() }),
  ),
  ...Page(Event).properties,
  notes: Notes,
});

export const ShardList = Type.Object({
  ...Page(
    Type.Object({
      name: Text,
      group: Text,
      state: Text,
      role: MaybeText,
      capabilities: Texts,
      activeTasks: Count,
      load: MaybeCount,
      completed: MaybeCount,
      failed: MaybeCount,
      averageLatencyMs: MaybeCount,
    }),
  ).properties,
  notes: Notes,
});

export type FleetDetail = Static<typeof FleetDetail>;
