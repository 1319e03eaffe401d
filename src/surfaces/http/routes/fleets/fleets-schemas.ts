/**
 * The response schemas of the routes for fleets and their messages. Times are milliseconds since
 * the epoch. The schema `Count` stands for any number, including times and durations.
 */
import type { Static, TSchema } from 'typebox';
import { Type } from '../../../../core/protocol/index.ts';
import { Page } from '../../pagination.ts';
import { RESPONSE_METADATA } from '../messages/metadata-schemas.ts';

const orNull = <T extends TSchema>(schema: T) => Type.Union([schema, Type.Null()]);
const Text = Type.String();
const Count = Type.Number();
const Texts = Type.Array(Text);
const MaybeText = orNull(Text);
const MaybeCount = orNull(Count);
const Notes = Type.Array(Text, { description: 'What is missing from this answer, in sentences' });
const isEstimate = Type.Optional(
  Type.Literal(true, { description: 'Present when the cost is, or includes, an estimate' }),
);
const Spend = Type.Object({ tokens: Count, usd: Count }, { title: 'FleetSpend' });
export const Cost = Type.Object(
  { ...Spend.properties, outputTokens: Type.Optional(Count), isEstimate },
  { title: 'TimelineCost' },
);
/**
 * The results of one version during a canary release: first attempts, failed ones, and those over
 * the latency target.
 */
const Tally = Type.Object(
  { attempts: Count, failed: Count, late: Count },
  { title: 'CanaryTally' },
);

const Budget = orNull(
  Type.Object(
    {
      limit: orNull(
        Type.Object({
          tokens: Type.Optional(Count),
          usd: Type.Optional(Count),
          perMs: Type.Optional(Count),
        }),
      ),
      used: Spend,
      total: Spend,
      reserved: Type.Optional(Spend),
      isEstimate,
      exhausted: Type.Boolean(),
      resumesAt: MaybeCount,
    },
    { title: 'FleetBudget' },
  ),
);

/**
 * The number of messages in each state. `approval` counts those that wait for a person's approval.
 */
const counts = {
  queued: Count,
  running: Count,
  waiting: Type.Number({ description: 'For a timer, a signal or a call' }),
  approval: Count,
  completed: Type.Number({
    description: 'Messages that ever completed, including pruned and erased ones',
  }),
  failed: Type.Number({ description: 'The messages that the list with `state=failed` has now' }),
  everFailed: Type.Number({
    description: 'Messages that ever became dead letters, including those that were retried',
  }),
};

export const FleetRow = Type.Object(
  {
    name: Text,
    kind: Type.Enum(['fleet', 'flow', 'cluster']),
    state: Type.Enum(['running', 'stopped', 'frozen', 'reducing', 'halted', 'partly halted']),
    ...counts,
    budget: Budget,
  },
  { title: 'FleetRow' },
);

export const FleetList = Type.Object(
  { ...Page(FleetRow).properties, notes: Notes },
  { title: 'FleetList' },
);

export const FleetSchedule = Type.Object(
  {
    name: Text,
    user: Type.Optional(Text),
    cron: Text,
    timeZone: Text,
    catchUp: Type.Enum(['latest', 'all', 'none']),
    overlap: Type.Optional(Type.Literal('skip')),
    type: Text,
    paused: Type.Boolean(),
    nextAt: MaybeCount,
    defined: Type.Boolean({
      description: "Whether the fleet's code defines it, so that it cannot be deleted",
    }),
  },
  { title: 'FleetSchedule' },
);

/**
 * One fleet with its agents and, in a cluster, its nodes and partitions. `sloMs` is an agent's p95
 * latency target. A canary's state `trying` means that it is still on trial.
 */
export const FleetDetail = Type.Object(
  {
    ...FleetRow.properties,
    readAt: Count,
    inputs: Texts,
    outputs: Texts,
    agents: Type.Array(
      Type.Object(
        {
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
        },
        { title: 'FleetAgent' },
      ),
    ),
    connectors: Type.Array(
      Type.Object(
        {
          name: Text,
          role: Type.Enum(['source', 'sink']),
          topic: Text,
          lag: Type.Union([Count, Type.Null()], {
            description: 'The records that it has yet to pass, or null if unknown',
          }),
          failing: Type.Boolean(),
          cause: MaybeText,
          stalledSeconds: Type.Number({
            description: 'How long it has had a lag without moving a record',
          }),
        },
        { title: 'FleetConnector' },
      ),
      { description: 'The sources and sinks, while the fleet runs them' },
    ),
    schedules: Type.Optional(
      Type.Object(
        {
          total: Count,
          items: Type.Array(FleetSchedule),
        },
        {
          description: 'The first ten schedules and their total, while the fleet runs and has any',
        },
      ),
    ),
    storeBytes: MaybeCount,
    nodes: Type.Array(
      Type.Object({
        name: Text,
        state: Type.Enum(['up', 'draining', 'dead']),
        machine: Text,
        labels: Texts,
        startedAt: Count,
      }),
    ),
    partitions: Type.Array(
      Type.Object({ name: Text, node: MaybeText, open: MaybeCount, deadLetters: MaybeCount }),
    ),
    notes: Notes,
  },
  { title: 'FleetDetail' },
);

/** The throughput, spending and latency in one interval of a time series. */
const SeriesPoint = Type.Object(
  {
    at: Type.Number({ description: 'The start of the interval' }),
    completed: Count,
    failed: Type.Number({ description: 'Messages that became dead letters' }),
    failedAttempts: Count,
    ...Spend.properties,
    p50Ms: MaybeCount,
    p95Ms: MaybeCount,
  },
  { title: 'SeriesPoint' },
);

export const FleetSeries = Type.Object(
  { intervalMs: Count, points: Type.Array(SeriesPoint), total: SeriesPoint, notes: Notes },
  { title: 'FleetSeries' },
);

export const MessageState = Type.Enum([
  'queued',
  'running',
  'waiting',
  'approval',
  'completed',
  'failed',
  'cancelled',
]);

/**
 * An input or output in a timeline. A `large` value is left out, and can be loaded with a separate
 * request. A `missing` one could not be read, for example because it was pruned.
 */
export const Value = Type.Union(
  [
    Type.Object({
      state: Type.Literal('shown'),
      json: Type.Unknown(),
      hidden: Type.Array(Text, { description: 'The encrypted fields whose values were replaced' }),
    }),
    Type.Object({ state: Type.Literal('large'), bytes: Count }),
    Type.Object({ state: Type.Literal('missing'), reason: Text }),
  ],
  { title: 'TimelineValue' },
);

export const Thrown = Type.Object(
  {
    name: Text,
    message: Text,
    stack: Type.Optional(Text),
    cause: Type.Optional(Type.Unknown({ description: 'Its cause, with the same fields' })),
  },
  { title: 'ThrownError' },
);

/**
 * One event of a message's timeline. `message` is the id of the message that it belongs to.
 * `ledger` and `entry` locate the ledger entry that records it.
 */
const Event = Type.Object(
  {
    id: Text,
    kind: Type.Enum([
      'message',
      'attempt',
      'step',
      'sleep',
      'signal',
      'call',
      'approval',
      'dead-letter',
      'cancel',
    ]),
    name: Text,
    agent: MaybeText,
    message: Text,
    at: Count,
    durationMs: MaybeCount,
    status: Text,
    detail: Text,
    error: Type.Optional(Thrown),
    usage: orNull(Cost),
    ledger: Text,
    entry: MaybeCount,
    value: orNull(Value),
    parent: Type.Union([Text, Type.Null()], {
      description: 'The id of the event that it belongs to',
    }),
    continues: Type.Optional(
      Type.String({ description: 'Of a run after a suspension: the first run of its attempt' }),
    ),
    queuedMs: Type.Optional(
      Type.Number({ description: 'How long an attempt waited for its start' }),
    ),
    until: Type.Optional(
      Type.Number({
        description: 'The end of a sleep, the deadline of a signal, or the retry of a step',
      }),
    ),
    cost: Type.Optional(Cost),
    position: Type.Optional(
      Type.Number({ description: "Of an operation: its `part` of the message's stream" }),
    ),
    input: Type.Optional(Value),
    model: Type.Optional(
      Type.String({ description: 'The model that this step called. The step has a conversation' }),
    ),
    hasPrompt: Type.Optional(
      Type.Boolean({ description: 'Whether the prompt of that call was recorded' }),
    ),
  },
  { title: 'TimelineEvent' },
);

/**
 * Why an unfinished message is not running at present. The kind `key` refers to its ordering key,
 * and `breaker` to its agent's circuit breaker.
 */
const Wait = Type.Object(
  {
    agent: Text,
    message: Text,
    kind: Type.Enum([
      'sleep',
      'signal',
      'call',
      'approval',
      'retry',
      'delay',
      'debounce',
      'key',
      'concurrency',
      'rate-limit',
      'budget',
      'breaker',
      'backpressure',
      'queue',
      'halt',
      'stopped',
    ]),
    name: Text,
    reason: Text,
    until: Type.Union([Count, Type.Null()], {
      description: 'Null if no time ends it. For a rate limit it is an estimate',
    }),
    behind: Type.Array(Text, { description: 'The ids of the first five messages that hold it up' }),
  },
  { title: 'TimelineWait' },
);

const ModelPart = Type.Union(
  [
    Type.Object({ type: Type.Enum(['text', 'reasoning', 'omitted']), text: Text }),
    Type.Object({
      type: Type.Enum(['tool-call', 'tool-result']),
      name: Text,
      value: Type.Unknown(),
    }),
  ],
  { title: 'ModelPart' },
);

/** One call of a language model, as the messages that the model received and its answer. */
export const Conversation = Type.Object(
  {
    model: Text,
    streaming: Type.Boolean(),
    earlier: Type.Number({ description: 'The number of messages that the model got before these' }),
    messages: Type.Array(
      Type.Object({
        role: Type.Enum(['system', 'user', 'assistant', 'tool']),
        parts: Type.Array(ModelPart),
        cost: Type.Optional(Cost),
      }),
    ),
    notes: Notes,
  },
  { title: 'ModelConversation' },
);

/**
 * Everything that one input has caused, with its events in pages. `correlation` is the id of that
 * input.
 */
export const MessageTimeline = Type.Object(
  {
    correlation: Text,
    type: MaybeText,
    idempotencyKey: MaybeText,
    traceId: MaybeText,
    state: MessageState,
    key: Type.Union([Text, Type.Null()], { description: 'Its ordering key' }),
    user: MaybeText,
    ...RESPONSE_METADATA,
    status: Type.Unknown({ description: 'The last value of `ctx.setStatus`, or null' }),
    cost: Cost,
    waits: Type.Array(Wait),
    awaited: Type.Array(Text, { description: 'The signals that its handlers wait for' }),
    deadLetters: Type.Array(
      Type.Object({
        ledger: Text,
        key: Text,
        agent: Text,
        type: Text,
        detail: Text,
        resumes: Type.Boolean(),
        event: Type.Union([Event, Type.Null()], {
          description: 'What failed, which may be a step of a callee',
        }),
        callee: Type.Boolean({
          description: 'Its caller is a dead letter too, whose retry continues both',
        }),
      }),
    ),
    ...Page(Event).properties,
    notes: Notes,
  },
  { title: 'MessageTimeline' },
);

export type FleetDetail = Static<typeof FleetDetail>;
