/** The documents of the routes for runs. Costs are in millionths of a USD. */
import type { Static, TSchema } from 'typebox';
import { Type } from '../../../core/protocol/index.ts';

export const Text = Type.String();
export const Texts = Type.Array(Text);
export const Count = Type.Integer({ minimum: 0 });
export const orNull = <T extends TSchema>(schema: T) => Type.Union([schema, Type.Null()]);
const IsEstimate = Type.Optional(Type.Literal(true, { description: 'Present when the cost is, or includes, an estimate' }));
const Cost = Type.Union([Count, Type.Literal('unknown')], { description: 'In millionths of a USD' });
const Reasons = Type.Array(Type.Object({ kind: Text, detail: Text }));
export const Verdicts = Type.Array(
  Type.Object({ check: Text, status: Text, cause: Text, passed: Count, failed: Count, findings: Count, durationMs: Count }),
);

export const RunRow = Type.Object({
  run: Text,
  phase: Type.String({ description: 'baseline, working, draining, stopped, finished, interrupted or unreadable' }),
  reason: Text,
  title: Type.String({ description: 'Of its first task' }),
  startedAt: orNull(Text),
  tasks: Count,
  landed: Count,
  held: Count,
  cost: Cost,
  isEstimate: IsEstimate,
});

export const Run = Type.Object({
  run: Text,
  phase: RunRow.properties.phase,
  reason: Text,
  status: Type.String({ description: 'Where the run stands, in a sentence' }),
  branch: Text,
  startedAt: Text,
  endedAt: orNull(Text),
  agents: Texts,
  tasks: Count,
  landed: Count,
  states: Type.Unsafe<Record<string, number>>({
    type: 'object',
    additionalProperties: Count,
    description: 'The number of tasks in each state',
  }),
  cost: Type.Object(
    { spent: Count, isEstimate: IsEstimate, unknownAttempts: Count, limit: orNull(Count) },
    { description: 'In millionths of a USD' },
  ),
  tokens: Type.Object({ used: Count, limit: orNull(Count) }),
  baseline: Verdicts,
  alerts: Texts,
  next: Type.Array(Text, { description: 'The commands that continue the run, in order' }),
});

export const TaskRow = Type.Object({
  id: Text,
  title: Text,
  state: Type.String({ description: 'As in a run summary, or `cancelled`' }),
  detail: Text,
  needs: Texts,
  attempts: Count,
});

export const Task = Type.Object({
  ...TaskRow.properties,
  live: Type.Boolean({ description: 'Whether its run is live' }),
  hasReviewer: Type.Boolean({ description: 'Whether its run has a reviewer agent' }),
  text: Text,
  files: Texts,
  needsReview: Reasons,
  notes: Type.Array(Type.String()),
  standing: Type.String({ description: 'Of a landed task: whether it is verified, and who approved it' }),
  addedBy: orNull(Text),
  cancelledBy: orNull(Text),
  messages: Type.Array(Type.Object({ from: Type.Enum(['agent', 'person']), by: Text, text: Text, at: Text }), {
    description: 'The questions of its agent and the replies of people, oldest first',
  }),
  next: Text,
  attempts: Type.Array(
    Type.Object({
      attempt: Count,
      agent: Text,
      outcome: Text,
      startedAt: Text,
      durationMs: orNull(Count),
      cost: Cost,
      isEstimate: IsEstimate,
      change: orNull(Text),
      filesTotal: Count,
      said: Type.String({ description: "The agent's last message" }),
      violations: Type.Array(Type.Object({ rule: Text, detail: Text })),
      failure: Type.String({ description: 'What the next attempt is told' }),
      verdicts: Verdicts,
    }),
  ),
});

export const HeldChange = Type.Object({
  run: Text,
  task: Text,
  title: Text,
  agent: Text,
  attempt: Count,
  change: Type.String({ description: 'The commit that an approval or a rejection must name' }),
  reasons: Reasons,
  filesTotal: Count,
  since: Text,
});
export type HeldChange = Static<typeof HeldChange>;

export const Question = Type.Object({ run: Text, task: Text, title: Text, agent: Text, question: Text, since: Text });
export type Question = Static<typeof Question>;
