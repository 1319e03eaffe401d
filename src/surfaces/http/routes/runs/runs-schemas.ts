/**
 * The response schemas of the routes for runs of coding agents. Costs are in millionths of a USD.
 */
import type { Static, TSchema } from 'typebox';
import { Type } from '../../../../core/protocol/index.ts';
import { NEXT_ACTIONS } from '../../../../platform/next-step.ts';

export const Text = Type.String();
export const Texts = Type.Array(Text);
export const Count = Type.Integer({ minimum: 0 });
export const orNull = <T extends TSchema>(schema: T) => Type.Union([schema, Type.Null()]);
const IsEstimate = Type.Optional(
  Type.Literal(true, { description: 'Present when the cost is, or includes, an estimate' }),
);
const Cost = Type.Union([Count, Type.Literal('unknown')], {
  description: 'In millionths of a USD',
});
/** The reasons why a change needs a person's review. */
export const Reasons = Type.Array(
  Type.Object({ kind: Text, detail: Text }, { title: 'ReviewReason' }),
);
export const Ticket = Type.Object(
  { id: Text, url: Type.String({ description: 'May be empty' }) },
  { title: 'TicketLink' },
);
export const FleetTaskName = Type.Object(
  { fleet: Text, agent: Text, task: Text },
  { title: 'FleetTaskName' },
);
/** The schema of a `fleet` field, which names the fleet that a task belongs to. */
const InFleet = Type.Optional(
  Type.String({
    description:
      "Present for a task of a fleet's coding agent. Then `agent` and `task` name it, and `run` may be on another machine",
  }),
);
/**
 * How much of a run has reached the user's checked-out branch, as opposed to the run's own branch.
 * Null if it has none of the run's commits.
 */
const Landing = orNull(
  Type.Object(
    { branch: Text, tasks: Count },
    {
      title: 'RunLanding',
      description: 'The branch that is checked out, and how many of the finished tasks it has',
    },
  ),
);
const OnlyOnRunBranch = Type.Integer({
  minimum: 0,
  description:
    "The number of finished tasks that are ready on the run's branch, and have neither reached the one that is checked out nor been dismissed",
});
export const GROUPED = {
  grouped: Type.Optional(
    Type.Boolean({ description: 'Treats a task and its follow-ups as one task' }),
  ),
};
const Grouped = Type.Object(
  { tasks: Count, landed: Count, onRunBranch: Count, onUserBranch: Count },
  {
    title: 'GroupedCounts',
    description: 'The numbers of tasks, with a task and its follow-ups counted once',
  },
);
export const Place = Type.Object(
  {
    kind: Type.Enum(['run-branch', 'user-branch', 'reverted', 'missing'], {
      description:
        "`reverted` refers to the checked-out branch. `missing`: neither it nor the run's branch has the change",
    }),
    branch: Text,
    isChanged: Type.Boolean({
      description: 'Whether the change was rebased, edited or followed up after it got its label',
    }),
  },
  { title: 'TaskPlace', description: 'Where the change of a finished task is now' },
);
export const Objection = Type.Array(Type.Object({ heading: Text, text: Text }), {
  description:
    "Both sides of a reviewer's objection that a failing test shows. Empty if there is none",
});

/** The fields that sum up the evidence of a change. */
export const LABELLED = {
  label: orNull(
    Type.Enum(['confirmed', 'verified', 'unverified'], {
      description:
        'Of a change that has passed the checks. The console shows `unverified` as "unproven"',
    }),
  ),
  unchecked: Type.Array(Text, {
    description: 'The gaps in its evidence, such as code that no test checks',
  }),
};
export const Candidates = Type.Object(
  {
    items: Type.Array(Type.Object({ attempt: Count, rank: orNull(Count) }), {
      description:
        'Best first. Only those that had passed the checks when the round ended have a rank',
    }),
    reasons: Type.Array(Text, { description: 'Why they rank in this order, one sentence each' }),
    differences: Type.Array(Text, { description: 'The tests on which they behave differently' }),
  },
  { title: 'TaskCandidates' },
);
export const Verdicts = Type.Array(
  Type.Object(
    {
      check: Text,
      status: Type.String({
        description:
          '`green` (passed), `red` (failed), `timed-out` or `unavailable` (could not run)',
      }),
      cause: Text,
      passed: Count,
      failed: Count,
      skipped: Type.Integer({ minimum: 0, description: 'The number of tests that were skipped' }),
      findings: Count,
      durationMs: Count,
      cached: Type.Boolean({ description: 'Whether the result was reused from an identical tree' }),
      notCompared: Type.Optional(Type.String({ description: 'What could hide a new failure' })),
      skipNote: Type.Optional(
        Type.String({
          description: 'How many tests were skipped, why, and the grant that may let them run',
        }),
      ),
    },
    { title: 'CheckVerdict' },
  ),
);

/** The columns of the console's task board. */
export const COLUMNS = ['queued', 'working', 'needs-you', 'not-done', 'done'] as const;
export const ColumnCounts = Type.Object(
  Object.fromEntries(COLUMNS.map((column) => [column, Count])),
  {
    title: 'BoardCounts',
    description: 'The number of tasks in each column of the board',
  },
);

/**
 * A run in the list of runs. `tasks`, `landed` and `held` count tasks, and `reason` says why the
 * run stopped or finished.
 */
export const RunRow = Type.Object(
  {
    run: Text,
    phase: Type.String({
      description: 'baseline, working, draining, stopped, finished, interrupted or unreadable',
    }),
    reason: Text,
    title: Type.String({ description: 'Of its first task' }),
    startedAt: orNull(Text),
    tasks: Count,
    landed: Count,
    held: Count,
    landedOn: Landing,
    onlyOnRunBranch: OnlyOnRunBranch,
    grouped: Grouped,
    cost: Cost,
    isEstimate: IsEstimate,
  },
  { title: 'RunRow' },
);

export const Run = Type.Object(
  {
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
    landedOn: Landing,
    onlyOnRunBranch: OnlyOnRunBranch,
    grouped: Grouped,
    columns: ColumnCounts,
    pullRequests: Type.Array(Text, { description: 'The URLs of those that `skein pr` has opened' }),
    baseline: Verdicts,
    findings: Type.Array(
      Type.Object({
        kind: Text,
        title: Text,
        show: Type.String({ description: 'A command that shows it' }),
      }),
      {
        description: 'What its goals have found',
      },
    ),
    notes: Type.Array(Text, { description: 'Skipped tasks, measurements and warnings' }),
    alerts: Texts,
    next: Type.Array(Text, { description: 'The commands that continue the run, in order' }),
    steps: Type.Array(Type.Object({ action: Type.Enum([...NEXT_ACTIONS]), command: Text }), {
      description: '`next`, with the action that each command stands for',
    }),
    startedBy: orNull(Type.String({ description: 'The person who started it through the API' })),
    isHalted: Type.Boolean({
      description: 'Whether a halt refuses everything that would open, continue or deliver it',
    }),
    resume: orNull(
      Type.Object(
        {
          session: Count,
          needsCostMax: Type.Boolean({
            description: 'Whether it continues only with a higher cost limit',
          }),
          costMin: Type.Optional(
            Type.Integer({ description: 'Then the lowest limit that pays for one attempt' }),
          ),
          isHalted: Type.Optional(
            Type.Literal(true, {
              description: 'A halt of the run or its agents must be lifted first',
            }),
          ),
        },
        { description: 'Set if resuming it through the API would continue its work' },
      ),
    ),
  },
  { title: 'Run' },
);

export const TaskRow = Type.Object(
  {
    id: Text,
    title: Text,
    state: Type.String({ description: 'As in a run summary, or `cancelled`' }),
    detail: Text,
    needs: Texts,
    attempts: Count,
    ...LABELLED,
    place: orNull(Place),
    isDismissed: Type.Boolean(),
  },
  { title: 'TaskRow' },
);

const Message = Type.Object({
  from: Type.Enum(['agent', 'person']),
  by: Text,
  text: Text,
  at: Text,
});

/**
 * A task with its conversation and attempts. `files` are the paths that it may change, and `next`
 * says what the user can do about it. In an attempt, `change` is the commit, and `violations` are
 * the reasons why it was rejected.
 */
export const Task = Type.Object(
  {
    ...TaskRow.properties,
    live: Type.Boolean({ description: 'Whether its run is live' }),
    hasReviewer: Type.Boolean({ description: 'Whether its run has a reviewer agent' }),
    text: Text,
    files: Texts,
    needsReview: Reasons,
    notes: Type.Array(Type.String()),
    standing: Type.String({
      description: 'Of a finished or held task: its label in a sentence, and who approved it',
    }),
    evidence: Type.Array(Text, {
      description: 'What was measured about its finished or held change, one statement each',
    }),
    objection: Objection,
    reproduction: orNull(
      Type.Object({
        author: Text,
        tests: Type.String({ description: 'As a unified diff' }),
        omitted: orNull(Type.String({ description: 'Why `tests` is empty' })),
        failure: Type.String({
          description:
            'If the change is held because it fails these tests, the end of their output',
        }),
      }),
    ),
    requirements: Type.Array(
      Type.Object({
        text: Text,
        status: Type.Enum(['shown', 'failing', 'left']),
        tests: Count,
        why: Text,
      }),
      {
        description: 'What the task asks for, as the author of its reproduction has listed it',
      },
    ),
    candidates: orNull(Candidates),
    fleetTask: orNull(FleetTaskName),
    followUp: orNull(
      Type.String({ description: 'The latest task that continues its conversation' }),
    ),
    pullRequest: orNull(Text),
    addedBy: orNull(Text),
    cancelledBy: orNull(Text),
    messages: Type.Array(Message, {
      description: 'The questions of its agent and the replies of people, oldest first',
    }),
    conversation: Type.Array(Type.Object({ ...Message.properties, images: Type.Optional(Texts) }), {
      description:
        "`messages`, with the names of their images, the rejections, and the agent's last words in each round",
    }),
    images: Type.Array(Text, {
      description: 'The names of the images that its run was started with',
    }),
    rounds: Type.Array(Text, {
      description: 'The ids of the original task and its follow-ups, oldest first',
    }),
    next: Text,
    attempts: Type.Array(
      Type.Object(
        {
          attempt: Count,
          task: Type.String({ description: 'The id of its round' }),
          conflict: Type.String({
            description: 'Its conflict, with the files and the other tasks, or empty',
          }),
          agent: Text,
          outcome: Text,
          role: Type.String({
            description: '`reproduction`, `resolution`, `candidate 2 of 3` or empty',
          }),
          label: LABELLED.label,
          evidence: Type.Array(Text, {
            description: 'The measurements of its change, if it was assessed',
          }),
          pictures: orNull(
            Type.Integer({
              description: 'The number of changed pictures. Null if its checks took none',
            }),
          ),
          startedAt: Text,
          durationMs: orNull(Count),
          cost: Cost,
          isEstimate: IsEstimate,
          change: orNull(Text),
          filesTotal: Count,
          said: Type.String({ description: "The agent's last message" }),
          decisions: Type.Array(Text, {
            description: 'The decisions that the agent stated, with their reasons, one per line',
          }),
          violations: Type.Array(Type.Object({ rule: Text, detail: Text })),
          failure: Type.String({ description: 'What the next attempt is told' }),
          verdicts: Verdicts,
        },
        { title: 'TaskAttempt' },
      ),
    ),
  },
  { title: 'Task' },
);

/** A change that has awaited review since the time `since`. */
export const HeldChange = Type.Object(
  {
    fleet: InFleet,
    run: Text,
    task: Text,
    title: Text,
    agent: Text,
    attempt: Count,
    change: Type.String({ description: 'The commit that an approval or a rejection must name' }),
    reasons: Reasons,
    ...LABELLED,
    filesTotal: Count,
    since: Text,
  },
  { title: 'HeldChange' },
);
export type HeldChange = Static<typeof HeldChange>;

/** A question that an agent has asked, and that awaits a person's reply. */
export const Question = Type.Object(
  { fleet: InFleet, run: Text, task: Text, title: Text, agent: Text, question: Text, since: Text },
  { title: 'Question' },
);
export type Question = Static<typeof Question>;

/** A task that has failed, or whose finished change nobody has landed. */
export const WaitingTask = Type.Object(
  {
    run: Text,
    task: Text,
    latest: Type.String({ description: 'The task itself, or its latest follow-up' }),
    title: Text,
    agent: Text,
    detail: Type.String({ description: 'Why it has failed' }),
    ...LABELLED,
    filesTotal: Count,
    since: Text,
  },
  { title: 'WaitingTask' },
);
