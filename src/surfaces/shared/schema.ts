/**
 * The schemas of the JSON documents that Skein prints, from which `schema/*.json` is generated.
 * `described` attaches a description to a schema. A published version may gain fields, but removing
 * a field or changing its meaning needs a new version. Money is in millionths of a USD, and times
 * are in milliseconds or ISO 8601.
 */
import { type Static, type TSchema, Type } from 'typebox';
import { described } from '../../core/protocol/schemas/described.ts';
import { SkeinFile } from '../../features/runs/config/skein-file.ts';
import { EvidenceJson } from './evidence-schema.ts';
import { NextStep } from './next-step-schema.ts';

export { EvidenceJson };

const closed = { additionalProperties: false } as const;
const Text = Type.String();
const Count = Type.Integer({ minimum: 0 });
const Time = Type.String({ format: 'date-time' });
const orNull = <T extends TSchema>(schema: T) => Type.Union([schema, Type.Null()]);
const IsEstimate = described(
  'Present when the cost is, or includes, an estimate.',
  Type.Optional(Type.Literal(true)),
);
/** An amount of money or tokens. If it was not reported, it is the string `unknown`, never 0. */
const Money = Type.Union([Count, Type.Literal('unknown')]);
const Exit = Type.Integer({ minimum: 0, maximum: 4 });

const DecisionRecord = Type.Object(
  {
    status: described(
      '`none` means that the agent stated no decisions, and `unreadable` that they were not in the required format.',
      Type.Enum(['stated', 'none', 'unreadable']),
    ),
    decisions: described(
      "The agent's own claims.",
      Type.Array(Type.Object({ decision: Text, reason: Text }, closed)),
    ),
    omitted: described('The number of further decisions that were left out.', Count),
  },
  closed,
);

const Verdict = Type.Object(
  {
    check: Text,
    status: described(
      '`green` means passed and `red` failed; `unavailable` means that the check could not run.',
      Type.Enum(['green', 'red', 'timed-out', 'unavailable']),
    ),
    cause: Text,
    passed: Count,
    failed: Count,
    skipped: Count,
    findings: Count,
    durationMs: Count,
    cached: described('True if the result was reused from an identical tree.', Type.Boolean()),
    notCompared: described('What could hide a new failure.', Type.Optional(Text)),
    skipNote: described(
      'How many tests were skipped, why, and the grant that may let them run.',
      Type.Optional(Text),
    ),
  },
  closed,
);

const UnusableCheck = Type.Object(
  {
    check: Text,
    cause: Text,
    remedy: Text,
    output: described('The end of its output.', Type.Optional(Text)),
    log: described('The path of its log.', Type.Optional(Text)),
  },
  closed,
);

const Violation = Type.Object({ rule: Text, detail: Text }, closed);

const Conflict = described(
  'For the outcome `conflict`: the first 50 files in conflict, and the tasks that changed them first.',
  Type.Optional(
    Type.Object({ files: Type.Array(Text), filesTotal: Count, with: Type.Array(Text) }, closed),
  ),
);
const Resolves = described(
  'The `fence` of the attempt whose conflict this one resolves.',
  Type.Optional(Count),
);
const lackingHunk = { path: Text, side: Type.Enum(['own', 'other']), lines: Type.Array(Text) };

/**
 * One attempt of an agent at a task. `fence` serves as its number, and `tier` is its level of
 * escalation.
 */
const Attempt = Type.Object(
  {
    fence: described(
      "Fencing token of the attempt's lease. It increases with every attempt of the task.",
      Count,
    ),
    agent: Text,
    role: described(
      'Present if the attempt wrote a reproduction instead of a change.',
      Type.Optional(Type.Literal('reproduction')),
    ),
    correction: described(
      "Present if the reproduction's author was shown how it fails with a change, and could correct it.",
      Type.Optional(Type.Boolean()),
    ),
    revision: described(
      "Present if the reproduction's author was asked to revise it after a reply.",
      Type.Optional(Type.Boolean()),
    ),
    candidate: described(
      'Present if the attempt is one of several candidates for its task.',
      Type.Optional(Type.Literal(true)),
    ),
    route: described(
      'Why this agent got the attempt.',
      Type.Optional(Type.Object({ rule: Text, detail: Text }, closed)),
    ),
    automatic: described(
      'True if git made this merge. No agent ran.',
      Type.Optional(Type.Boolean()),
    ),
    editedBy: described(
      'The person who made this change in a checkout. No agent ran.',
      Type.Optional(Text),
    ),
    machine: described(
      'The remote worker that ran the attempt, as given to `--on`.',
      Type.Optional(Text),
    ),
    tier: described(
      '1: the first attempt; 2: the same agent, with the error; 3: a fresh agent.',
      Type.Integer({ minimum: 1, maximum: 3 }),
    ),
    outcome: described(
      'How the attempt ended. `refused` means that the change was rejected, `held` that it needs review, `asked` that the agent turned to a person, `continued` that a reply came before it was committed, `reproduced` that it wrote the reproduction, `sent-back` that it passed the checks but lacked evidence, and `outscored` that a better candidate was chosen.',
      Type.Enum([
        'running',
        'reproduced',
        'sent-back',
        'candidate',
        'landed',
        'held',
        'outscored',
        'nothing',
        'asked',
        'continued',
        'refused',
        'conflict',
        'interrupted',
        'agent-failed',
      ]),
    ),
    conflict: Conflict,
    resolves: Resolves,
    startedAt: Time,
    endedAt: orNull(Time),
    durationMs: orNull(Count),
    cost: described('Cost in millionths of a USD.', Money),
    isEstimate: IsEstimate,
    violations: described('The reasons why the change was rejected.', Type.Array(Violation)),
    failure: described("The agent's error message; empty if it did not fail.", Text),
    said: described("The agent's last message.", Type.Optional(Text)),
    explanation: described(
      'What the agent said about resolving a conflict. `said` then describes the change itself.',
      Type.Optional(Text),
    ),
    accounted: described(
      "The hunks that this resolution lacks, each with the line that now does its work, or the agent's reason for dropping it.",
      Type.Optional(
        Type.Array(
          Type.Union([
            Type.Object({ ...lackingHunk, replacement: Text }, closed),
            Type.Object({ ...lackingHunk, dropped: Text }, closed),
          ]),
        ),
      ),
    ),
    decisionRecord: described(
      'The decisions that the agent stated, with their reasons.',
      Type.Optional(DecisionRecord),
    ),
    change: described(
      "The commit with the agent's change, kept under `refs/skein/`.",
      orNull(Text),
    ),
    vet: described(
      "Result of the goal's own check: the items that the change resolves, and how many affected test files ran.",
      orNull(Type.Object({ closed: Type.Array(Text), more: Count, testFiles: Count }, closed)),
    ),
    evidence: described(
      "The evidence for this attempt's change on its own base. Present with `--reproduce`, `--candidates` or `require`.",
      Type.Optional(EvidenceJson),
    ),
    filesTotal: Count,
    files: Type.Array(
      Type.Object(
        { path: Text, status: Text, added: Count, removed: Count, binary: Type.Boolean() },
        closed,
      ),
    ),
  },
  closed,
);

const Reasons = Type.Array(Type.Object({ kind: Text, detail: Text }, closed));

const usageLimit = {
  agent: Text,
  until: described('When the agent may start again.', Time),
  isResetKnown: described(
    'False if the provider gave no reset time, so that `until` is the time of the next try.',
    Type.Boolean(),
  ),
  message: described("The provider's message.", Text),
};

const changeSize = {
  files: Type.Array(
    Type.Object(
      {
        ...Attempt.properties.files.items.properties,
        isReproduction: Type.Optional(Type.Literal(true)),
      },
      closed,
    ),
  ),
  filesTotal: Count,
  added: Count,
  removed: Count,
};

const Task = Type.Object(
  {
    id: Text,
    title: Text,
    given: described('True if the user gave the task; false if Skein found it.', Type.Boolean()),
    goal: described('The goal that found the task; null if the user gave it.', orNull(Text)),
    rivals: Type.Array(Text),
    state: described(
      "`landed` is finished: it is ready on the run's branch, and `skein land` brings it to yours. `ready` waits for an agent, `held` needs review, `needs-input` waits for a reply, `open` has no attempts left, and `blocked` depends on a task that is not finished.",
      Type.Enum([
        'waiting',
        'ready',
        'preparing',
        'working',
        'taking',
        'vetting',
        'queued',
        'landing',
        'landed',
        'held',
        'needs-input',
        'open',
        'blocked',
        'failed',
      ]),
    ),
    detail: Text,
    order: Count,
    needs: described('Ids of the tasks that must be ready first.', Type.Array(Text)),
    claims: described('Paths that the task expects to change.', Type.Array(Text)),
    agent: orNull(Text),
    commit: orNull(Text),
    conflicts: Count,
    attempts: described(
      'Oldest first, except that a chosen attempt comes last.',
      Type.Array(Attempt),
    ),
    verdicts: Type.Array(Verdict),
    content: described(
      'For a finished or held task: its commit, with the reproduction and derived files. `files` has the first 50.',
      Type.Optional(Type.Object({ commit: Text, ...changeSize }, closed)),
    ),
    cumulative: described(
      'On the current round of a finished or held task, if it has follow-ups or a reproduction that awaits approval: the change of the whole task.',
      Type.Optional(Type.Object(changeSize, closed)),
    ),
    combined: described(
      'For a finished or held task: the first 50 files in which its insertions and those of others were both kept, with no agent.',
      Type.Optional(Type.Array(Text)),
    ),
    checkedAs: described(
      'For a finished task: the commit that the verdicts refer to. It is a later commit if the task was checked in a batch.',
      Type.Optional(Text),
    ),
    verified: described(
      'For a finished task: true only when a test or its own check ran and failed without the change, or with its new functions emptied, and passes with it.',
      Type.Optional(Type.Boolean()),
    ),
    verifiedBy: Type.Optional(Type.Array(Text)),
    confirmed: described(
      'For a finished task: true if an independent reproduction passes, and screening found no reason for a hold.',
      Type.Optional(Type.Boolean()),
    ),
    evidence: described(
      'For a finished or held task. Absent if nothing was measured, as for a merge or a change that was checked in a batch.',
      Type.Optional(EvidenceJson),
    ),
    newTests: described(
      'For a finished task that is not verified: its new tests, which pass but were not shown to fail without the change.',
      Type.Optional(Type.Array(Text)),
    ),
    lastMessage: described(
      "The agent's last message: that of the accepted attempt, or else of the latest attempt.",
      Type.Optional(Text),
    ),
    completion: described(
      'For a finished task: `confirmed`, `verified by ...`, `new tests pass; completion not verified`, `not compared in ...; completion not verified` or `no regression; completion not verified`.',
      Type.Optional(Text),
    ),
    needsReview: described('For a held task: why its change needs review.', Type.Optional(Reasons)),
    accepted: described(
      'For a finished task: the reasons for review that `allow:` or an approval covered.',
      Type.Optional(Reasons),
    ),
    approvedBy: Type.Optional(Text),
    capabilities: described(
      'What the task requires of its agent.',
      Type.Optional(Type.Array(Text)),
    ),
    flagged: described(
      'For a finished or held task: new dependencies and network calls in its change.',
      Type.Optional(Reasons),
    ),
    leftOut: described(
      'Work of the agent that is not in the change: the first new files that git ignores, and the refs that it did not leave checked out.',
      Type.Optional(
        Type.Object(
          { ignored: Type.Array(Text), ignoredTotal: Count, refs: Type.Array(Text) },
          closed,
        ),
      ),
    ),
    regenerated: described(
      'For a finished task: the derived files that were regenerated in its commit. `files` has the first 20.',
      Type.Optional(Type.Object({ files: Type.Array(Text), filesTotal: Count }, closed)),
    ),
    messages: described(
      'The questions of its agent and the replies of people, oldest first. The texts of old ones may be empty; the ledger has all.',
      Type.Optional(
        Type.Array(
          Type.Object(
            { from: Type.Enum(['agent', 'person']), by: Text, text: Text, at: Time },
            closed,
          ),
        ),
      ),
    ),
    merge: described('The commit that this follow-up merges into the branch.', Type.Optional(Text)),
    follows: described(
      'For a task that a reply to a finished task added: the first task of that conversation.',
      Type.Optional(Text),
    ),
    addedBy: described('Who added the task while the run was live.', Type.Optional(Text)),
    cancelledBy: described(
      'Who cancelled the task. It ends in the state `failed`.',
      Type.Optional(Text),
    ),
    dismissed: described(
      'Set if a person has dismissed the task. It keeps its `state`.',
      Type.Optional(Type.Literal(true)),
    ),
    flaky: described(
      'Tests that failed and then passed on the same tree.',
      Type.Optional(Type.Array(Text)),
    ),
    next: described('For a task that is not done: what to do about it.', Type.Optional(Text)),
  },
  closed,
);

/** A problem that a probe found in the repository. `show` is a command that reproduces it. */
const Finding = Type.Object(
  { kind: Text, title: Text, detail: Text, path: orNull(Text), line: orNull(Count), show: Text },
  closed,
);

/**
 * One execution of a probe. `says` describes what it looks for, and the state `passed-over` means
 * that it was skipped.
 */
const Probe = Type.Object(
  {
    name: Text,
    goal: Text,
    says: Text,
    state: Type.Enum(['waiting', 'running', 'done', 'failed', 'passed-over']),
    detail: Text,
    durationMs: orNull(Count),
    findings: Type.Array(Finding),
    more: described('Number of findings that are not listed.', Count),
    measures: Type.Array(
      Type.Object({ name: Text, value: Type.Number(), unit: Text, text: Text }, closed),
    ),
    notes: Type.Array(Text),
    tasks: described('Ids of the tasks that the probe created.', Type.Array(Text)),
  },
  closed,
);

/** Resource limits. An absent field has no limit of its own. Memory is in bytes. */
const amounts = {
  cost: Type.Optional(Count),
  tokens: Type.Optional(Count),
  memory: Type.Optional(Count),
  processes: Type.Optional(Count),
  files: Type.Optional(Count),
};

/**
 * The limits that apply to a run. `agentsMax` and `atOnce` limit the number of concurrent agents.
 */
const LimitsInForce = Type.Object(
  {
    agentsMax: Count,
    checksMax: Count,
    attemptsMax: Count,
    wallTimeMs: described(
      'Time limit of one session. 31536000000 (365 days) stands for no limit.',
      Count,
    ),
    costMax: described('Budget in millionths of a USD; null if none was set.', orNull(Count)),
    costDayMax: described(
      "Budget of all the repository's runs per 24 hours, in millionths of a USD.",
      Type.Optional(Count),
    ),
    each: described(
      'Limits for each attempt. Memory is in bytes.',
      Type.Optional(Type.Object(amounts, closed)),
    ),
    all: described(
      'Limits for all processes of the run together.',
      Type.Optional(Type.Object(amounts, closed)),
    ),
    agents: described(
      'Limits for all attempts of one agent together.',
      Type.Optional(
        Type.Array(
          Type.Object(
            {
              name: Text,
              atOnce: Type.Optional(Count),
              wallTime: Type.Optional(Count),
              ...amounts,
            },
            closed,
          ),
        ),
      ),
    ),
  },
  closed,
);

const AgentInForce = Type.Object(
  {
    name: Text,
    kind: Type.Enum(['shell', 'recorded', 'preset', 'model', 'acp']),
    command: Text,
    attemptPrice: described(
      'Declared price of one attempt in millionths of a USD, charged when the agent reports no cost.',
      Money,
    ),
  },
  closed,
);

const CheckInForce = Type.Object({ name: Text, command: Text, kind: Text, source: Text }, closed);
const Versions = Type.Object({ skein: Text, node: Text, platform: Text }, closed);
const Sandbox = Type.Enum(['full', 'network only', 'none']);
/** The agent programs that are installed on the PATH, but that the run does not use. */
const Skipped = described(
  'Tasks of the list that do not run, because an earlier run has done them.',
  Type.Optional(
    Type.Array(
      Type.Object(
        {
          id: Text,
          title: Text,
          reason: described(
            "`landed` if it is on the base branch, `ready` if it is only on an earlier run's branch, and otherwise the state of its pull request.",
            Type.Enum([
              'landed',
              'pull-request-open',
              'pull-request-merged',
              'pull-request-unknown',
              'ready',
            ]),
          ),
          commit: described('The commit that has its change.', Text),
          branch: described(
            'The branch with that commit, unless the task has landed.',
            Type.Optional(Text),
          ),
          pullRequest: described(
            "The pull request's URL, if this clone opened it.",
            Type.Optional(Text),
          ),
          carried: described(
            'Present if the run starts from its commits: the ids that they name, and the tasks that need them.',
            Type.Optional(
              Type.Object({ tasks: Type.Array(Text), neededBy: Type.Array(Text) }, closed),
            ),
          ),
        },
        closed,
      ),
    ),
  ),
);
const Found = Type.Array(Type.Object({ name: Text, command: Text }, closed));

/**
 * The state or result of a run. `swarm` estimates the benefit of concurrent agents: `worth` says
 * whether they pay off, `makespanMs` is the duration with them, and `sequentialMs` is the duration
 * with one agent.
 */
export const RunSummary = Type.Object(
  {
    schema: Type.Literal('skein.run-summary.v1'),
    run: described('The run number.', Text),
    repository: Text,
    branch: described('The branch that the changes are committed to.', Text),
    base: described(
      'The commit that the run started from.',
      Type.Object({ commit: Text, tree: Text }, closed),
    ),
    tip: described("The newest commit of the run's branch.", Type.Object({ commit: Text }, closed)),
    seed: described(
      'Hash of the plan, which determines the order of the tasks.',
      Type.String({ pattern: '^[0-9a-f]{64}$' }),
    ),
    versions: Versions,
    phase: Type.Enum(['baseline', 'working', 'draining', 'stopped', 'finished', 'interrupted']),
    reason: described('Why the run stopped or finished.', Text),
    detail: Text,
    startedAt: Time,
    endedAt: orNull(Time),
    durationMs: Count,
    time: described(
      'Where the time of its sessions went. A moment counts for agents if one was working, else for checks if one was running, and else for Skein.',
      Type.Optional(Type.Object({ agentsMs: Count, checksMs: Count, skeinMs: Count }, closed)),
    ),
    sittings: described('Number of sessions: one for `skein run`, and one for each resume.', Count),
    sandbox: Sandbox,
    limits: LimitsInForce,
    agents: Type.Array(AgentInForce),
    agentsFound: Found,
    checks: Type.Array(CheckInForce),
    baseline: described(
      'Results of the checks before any change.',
      orNull(
        Type.Object(
          {
            verdicts: Type.Array(Verdict),
            unstable: described(
              'Results that differed between two executions on the same tree.',
              Type.Array(Text),
            ),
            serial: Type.Boolean(),
            notes: Type.Array(Text),
            unusable: described(
              'Checks that cannot judge a change.',
              Type.Optional(Type.Array(UnusableCheck)),
            ),
          },
          closed,
        ),
      ),
    ),
    cost: Type.Object(
      {
        currency: Type.Literal('USD'),
        spent: described(
          'Known cost in millionths of a USD: reported, estimated, or charged at the declared price.',
          Count,
        ),
        isEstimate: IsEstimate,
        total: Money,
        unknownAttempts: Count,
        cap: orNull(Count),
      },
      closed,
    ),
    used: described(
      "Usage per agent, over all sessions. `cachedTokens` is the part of a model agent's `tokens` that came from the provider's cache.",
      Type.Array(
        Type.Object(
          {
            agent: Text,
            attempts: Count,
            cost: Money,
            isEstimate: IsEstimate,
            tokens: Money,
            cachedTokens: Type.Optional(Count),
          },
          closed,
        ),
      ),
    ),
    alerts: described(
      'Alerts, newest first.',
      Type.Array(
        Type.Object(
          { rule: Text, severity: Text, state: Text, detail: Text, runbook: Text, at: Time },
          closed,
        ),
      ),
    ),
    usageLimits: described(
      "The agents that are paused by their provider's usage limit. Absent if there are none.",
      Type.Optional(Type.Array(Type.Object(usageLimit, closed))),
    ),
    halts: described(
      'Active halts that cover the run, most severe first. `ends` is the command that ends one; it is empty for a permanent halt.',
      Type.Array(
        Type.Object(
          { id: Text, scope: Text, level: Text, by: Text, reason: Text, ends: Text },
          closed,
        ),
      ),
    ),
    landed: described("Number of finished tasks, whose changes are on the run's branch.", Count),
    tasks: Type.Array(Task),
    skipped: Skipped,
    swarm: described(
      'Whether concurrent agents would speed up the tasks that Skein found; null if it found none.',
      orNull(
        Type.Object(
          {
            worth: Type.Boolean(),
            why: Text,
            criticalPath: Type.Array(Text),
            makespanMs: Count,
            sequentialMs: Count,
          },
          closed,
        ),
      ),
    ),
    probes: described(
      'The probes that looked for work, in order, with their findings.',
      Type.Array(Probe),
    ),
    remembered: Type.Optional(
      described(
        "What this session added to memory: proposals of accepted changes, and reviewers' reasons. Only in the output of the command that ran it.",
        Type.Array(Type.Object({ id: Text, task: Text, author: Text, text: Text }, closed)),
      ),
    ),
    notes: Type.Array(Text),
    report: described(
      'Path of the HTML report that is written when the run ends; null if there is none.',
      orNull(Text),
    ),
    exit: described(
      'The exit code and its explanation.',
      Type.Object({ code: Exit, why: Text }, closed),
    ),
  },
  { ...closed, $id: 'urn:skein:schema:run-summary.v1', title: 'Summary of a run' },
);
export type RunSummary = Static<typeof RunSummary>;

const event = <K extends string, P extends Record<string, TSchema>>(type: K, properties: P) =>
  Type.Object(
    {
      schema: Type.Literal('skein.run-event.v1'),
      seq: Count,
      at: Time,
      run: orNull(Text),
      type: Type.Literal(type),
      ...properties,
    },
    closed,
  );

/**
 * A progress event. In the `plan` event, `attemptsMost` and `minutesMost` are upper bounds for the
 * run.
 */
export const RunEvent = Type.Union(
  [
    event('plan', {
      tasks: Count,
      agentsAtOnce: Count,
      attemptsMost: Count,
      minutesMost: Type.Number({ minimum: 0 }),
      costCap: Money,
      sandbox: Sandbox,
    }),
    event('note', { text: Text }),
    event('phase', {
      phase: Text,
      reason: Text,
      landed: Count,
      spent: Count,
      isEstimate: IsEstimate,
      unknownAttempts: Count,
    }),
    event('verdict', { verdict: Verdict }),
    event('alert', { rule: Text, severity: Text, state: Text, detail: Text, runbook: Text }),
    event('usage-limit', usageLimit),
    event('finding', { probe: Text, finding: Finding }),
    event('probe', { probe: Text, state: Text, detail: Text, findings: Count, tasks: Count }),
    event('baseline', { verdicts: Type.Array(Verdict), unstable: Type.Array(Text) }),
    event('task', {
      task: Text,
      state: Text,
      detail: Text,
      step: described(
        '`writing a reproduction`, `reviewing the reproduction`, `trying the reproduction` or `gathering evidence`.',
        Type.Optional(Text),
      ),
    }),
    event('attempt-started', {
      resolves: Resolves,
      task: Text,
      fence: Count,
      agent: Text,
      tier: Count,
      role: Attempt.properties.role,
      candidate: Attempt.properties.candidate,
    }),
    event('sent-back', { task: Text, fence: Count, reason: Text }),
    event('attempt-ended', {
      task: Text,
      fence: Count,
      agent: Text,
      outcome: Text,
      conflict: Conflict,
      cost: Money,
      isEstimate: IsEstimate,
      violations: Type.Array(Violation),
    }),
    event('agent', {
      task: Text,
      fence: Count,
      role: Text,
      kind: Text,
      tool: orNull(Text),
      text: Text,
    }),
    event('landed', {
      task: Text,
      agent: Text,
      commit: Text,
      files: Count,
      added: Count,
      removed: Count,
      completion: Text,
    }),
  ],
  {
    $id: 'urn:skein:schema:run-event.v1',
    title: 'Progress event of a run, one per line on standard error',
  },
);
export type RunEvent = Static<typeof RunEvent>;

/**
 * The estimate for a run, from simulations in which no real work is done.
 * - `model` holds the assumptions. Its `spread` is the 90th percentile of an attempt's duration,
 *   divided by the median.
 * - `gate` describes the checks of one landing: their duration (`ms`), their number (`checks`), and
 *   how many of them have a duration from an earlier run (`measured`).
 * - `makespanMs` is the duration of the run, and `byAgents` gives it for several numbers of
 *   concurrent agents.
 * - `wouldLand` is the number of tasks that would land, and `wouldLandInTime` the number within the
 *   time limit.
 * - `agentsThatPay` is the largest useful number of agents. More would shorten the run by less than
 *   10 %.
 */
const Rehearsal = Type.Object(
  {
    mode: Type.Literal('rehearsal'),
    runs: described('Number of simulated runs behind the estimates.', Count),
    model: described(
      'The assumptions. Shares are 0 to 1, times are in milliseconds and prices in millionths of a USD.',
      Type.Object(
        {
          attemptMs: Count,
          spread: Type.Number({ minimum: 1 }),
          refusedShare: Type.Number({ minimum: 0, maximum: 1 }),
          failedShare: Type.Number({ minimum: 0, maximum: 1 }),
          checkMs: Count,
          setupMs: Count,
          attemptPrice: Type.Union([
            Type.Object({ low: Count, high: Count }, closed),
            Type.Literal('unknown'),
          ]),
          seed: Text,
        },
        closed,
      ),
    ),
    gate: Type.Object({ ms: Count, measured: Count, checks: Count }, closed),
    tasks: Count,
    agentsAtOnce: Count,
    makespanMs: Type.Object({ p50: Count, p90: Count }, closed),
    attempts: Type.Object({ p50: Count, p90: Count }, closed),
    wouldLand: Type.Object({ p50: Count, p10: Count }, closed),
    wouldLandInTime: Type.Object({ p50: Count, p10: Count }, closed),
    cost: Type.Union([Type.Object({ low: Count, high: Count }, closed), Type.Literal('unknown')]),
    byAgents: Type.Array(Type.Object({ agents: Count, makespanMs: Count }, closed)),
    agentsThatPay: Count,
  },
  closed,
);
export type RehearsalDocument = Static<typeof Rehearsal>;

/**
 * The output of `skein plan`: what a run would do. A task's `startMs` and `finishMs` are estimates.
 */
export const PlanDocument = Type.Object(
  {
    schema: Type.Literal('skein.plan.v1'),
    id: described('Pass it to `skein run --plan` to start exactly this plan.', Type.Optional(Text)),
    repository: Text,
    base: Type.Object({ commit: Text, tree: Text }, closed),
    seed: Text,
    versions: Versions,
    sandbox: Sandbox,
    refusal: described(
      'Why `skein run` would not start this plan: the machine lacks that sandbox, or a cost limit cannot pay for one attempt.',
      Type.Optional(Type.Object({ what: Text, details: Type.Array(Text), next: Text }, closed)),
    ),
    swarm: Type.Object({ worth: Type.Boolean(), why: Text }, closed),
    agentsAtOnce: described('Planned number of concurrent agents.', Count),
    makespanMs: described('Estimated duration.', Count),
    sequentialMs: described('Estimated duration with one agent.', Count),
    criticalPath: described('Ids of the longest chain of dependent tasks.', Type.Array(Text)),
    limits: LimitsInForce,
    attemptsLeast: described(
      'Number of attempts if none fails, including reproductions and candidates.',
      Type.Optional(Count),
    ),
    attemptsMost: described('Upper bound on the number of attempts.', Count),
    costCap: Money,
    tasks: Type.Array(
      Type.Object(
        {
          id: Text,
          title: Text,
          order: Count,
          agent: orNull(Text),
          needs: Type.Array(Text),
          claims: Type.Array(Text),
          checks: Type.Array(Text),
          allow: described(
            "Kinds of change that are accepted without review for this task, in addition to the run's.",
            Type.Optional(Type.Array(Text)),
          ),
          startMs: Count,
          finishMs: Count,
          critical: Type.Boolean(),
          directory: described(
            'Its working directory. Like `claims`, it is relative to the top of the repository.',
            Type.Optional(Text),
          ),
          capabilities: described(
            'What the task requires of its agent.',
            Type.Optional(Type.Array(Text)),
          ),
          route: described(
            'The agent that the first attempt would go to, and why.',
            Type.Optional(Type.Object({ agent: Text, rule: Text, detail: Text }, closed)),
          ),
        },
        closed,
      ),
    ),
    skipped: Skipped,
    jobs: described(
      'The jobs of CI and skein.yaml, with what becomes of each step.',
      Type.Optional(
        Type.Array(
          Type.Object(
            {
              name: Text,
              source: Text,
              leftOut: described('Why none of its steps runs.', orNull(Text)),
              missingServices: described(
                'The services that it is tried without.',
                Type.Array(Text),
              ),
              steps: Type.Array(
                Type.Object(
                  {
                    name: Text,
                    fate: described(
                      '`same` repeats a step that runs, and `setup` only installs or prints.',
                      Type.Unsafe<'runs' | 'same' | 'setup' | 'left-out'>({
                        type: 'string',
                        enum: ['runs', 'same', 'setup', 'left-out'],
                      }),
                    ),
                    reason: Text,
                  },
                  closed,
                ),
              ),
            },
            closed,
          ),
        ),
      ),
    ),
    commands: described(
      'Every command that the run would execute.',
      Type.Array(Type.Object({ what: Text, name: Text, command: Text, source: Text }, closed)),
    ),
    agents: Type.Array(AgentInForce),
    reviewer: Type.Optional(AgentInForce),
    routing: described(
      'How tasks are assigned, in a run with several agents.',
      Type.Optional(Type.Object({ strategy: Text, senior: orNull(Text) }, closed)),
    ),
    evidence: described(
      "The settings for evidence, unless all have their defaults. `reproduce` is an agent's name, or true for each task's own agent.",
      Type.Optional(
        Type.Object(
          {
            depth: Text,
            reproduce: Type.Union([Type.Boolean(), Text]),
            candidates: Count,
            require: Text,
          },
          closed,
        ),
      ),
    ),
    allow: described(
      'Kinds of change that are accepted without review.',
      Type.Optional(Type.Array(Text)),
    ),
    access: described(
      'Sandbox grants: hidden paths, git-ignored files and local services.',
      Type.Optional(
        Type.Object(
          { read: Type.Array(Text), files: Type.Array(Text), services: Type.Array(Text) },
          closed,
        ),
      ),
    ),
    passEnv: described(
      'Names of the environment variables that agents and checks are given.',
      Type.Optional(Type.Array(Text)),
    ),
    agentsFound: Found,
    notes: Type.Array(Text),
    rehearsal: described(
      'A simulated estimate of the run. Present when there are tasks but no agent.',
      Type.Optional(Rehearsal),
    ),
  },
  { ...closed, $id: 'urn:skein:schema:plan.v1', title: 'Plan of a run' },
);
export type PlanDocument = Static<typeof PlanDocument>;

/**
 * The totals of one side of a comparison, which is a run or an agent. `refused` counts rejected
 * attempts.
 */
const Figures = Type.Object(
  {
    tasks: Count,
    landed: Count,
    attempts: described(
      'Attempts to make a change. Those that wrote a reproduction count only towards time and cost.',
      Count,
    ),
    refused: Count,
    saidDone: described('Attempts whose agent finished normally and left a change.', Count),
    verified: described('How many of the tasks that it finished are verified.', Count),
    confirmed: described('How many of the verified tasks are confirmed.', Count),
    outscored: described(
      'How many of `saidDone` were valid but lost to a better competing change.',
      Count,
    ),
    workMs: described('Total duration of all attempts.', Count),
    cost: Money,
    isEstimate: IsEstimate,
  },
  closed,
);

export const Comparison = Type.Object(
  {
    schema: Type.Literal('skein.compare.v1'),
    comparable: described(
      'False if the sides did not have the same tasks or conditions. `differences` then lists how, and the figures cover what they share.',
      Type.Boolean(),
    ),
    differences: Type.Array(Text),
    sentence: Text,
    sides: described(
      'Two runs, or the agents of one.',
      Type.Array(Type.Object({ run: Text, agent: orNull(Text), label: Text }, closed)),
    ),
    totals: described(
      'Totals, in the order of `sides`. Within a task, null means that the side did not attempt it.',
      Type.Array(Figures),
    ),
    tasks: Type.Array(
      Type.Object({ id: Text, title: Text, sides: Type.Array(orNull(Figures)) }, closed),
    ),
  },
  {
    ...closed,
    $id: 'urn:skein:schema:compare.v1',
    title: 'Comparison of two runs, or of the agents of one run',
  },
);
export type Comparison = Static<typeof Comparison>;

/** The document that any command prints when it fails. */
export const ProblemDocument = Type.Object(
  {
    schema: Type.Literal('skein.problem.v1'),
    exit: described('The exit code.', Exit),
    kind: described(
      '`refused` exits with 1, `usage` with 2, `policy` with 3 and `missing` with 4.',
      Type.Enum(['refused', 'usage', 'policy', 'missing']),
    ),
    what: described('What failed. The wording may change between releases.', Text),
    details: Type.Array(Text),
    next: described('The suggested command or action; may be empty.', Text),
    step: Type.Optional(NextStep),
    rehearsal: described(
      'A simulated estimate of the run. Present when there are tasks but no agent.',
      Type.Optional(Rehearsal),
    ),
  },
  { ...closed, $id: 'urn:skein:schema:problem.v1', title: 'Error' },
);
export type ProblemDocument = Static<typeof ProblemDocument>;

/** What `skein check` prints. */
export const CheckDocument = Type.Object(
  {
    schema: Type.Literal('skein.check.v1'),
    ok: Type.Boolean(),
    exit: Exit,
    verdict: described(
      '`held` means that the change needs review. An `empty` change was not checked.',
      Type.Enum(['passed', 'held', 'rejected', 'empty']),
    ),
    label: described(
      '`unverified` is shown as "unproven". Null if the change is rejected or empty, or could not be tested.',
      orNull(Type.Enum(['confirmed', 'verified', 'unverified'])),
    ),
    base: described(
      'The commit that the change was compared with, and the revision from which it was derived.',
      Type.Object({ name: Text, commit: Text }, closed),
    ),
    change: described(
      '`commit` is null for the working tree.',
      Type.Object({ name: Text, commit: orNull(Text) }, closed),
    ),
    ranBase: described(
      'Whether any check was run on the base. False if none had to be, or its results were cached.',
      Type.Optional(Type.Boolean()),
    ),
    filesTotal: Count,
    files: described('The first 200 changed files.', Attempt.properties.files),
    verdicts: described('The results of the checks with the change.', Type.Array(Verdict)),
    violations: described('Why the change is rejected.', Type.Array(Violation)),
    failure: described(
      'The violations with the output of the failing checks; empty unless the change is rejected.',
      Text,
    ),
    needsReview: described('Why the change is held.', Reasons),
    unusable: described(
      'Checks that cannot judge the change.',
      Type.Optional(Type.Array(UnusableCheck)),
    ),
    allowed: described('The reasons for review that `allow` covers.', Reasons),
    flagged: described('The screening flags that `hold` does not list.', Reasons),
    verifiedBy: described('Tests that fail without the change and pass with it.', Type.Array(Text)),
    newTests: described(
      'New tests that pass, but were not shown to fail without the change.',
      Type.Array(Text),
    ),
    evidence: Type.Optional(EvidenceJson),
    review: described(
      'Set if a reviewer ran: its cost in millionths of a USD, if known, and the test files that it wrote.',
      Type.Optional(
        Type.Object(
          {
            agent: Text,
            cost: orNull(Count),
            files: Type.Array(Type.Object({ path: Text, text: Text }, closed)),
          },
          closed,
        ),
      ),
    ),
    flaky: Type.Array(Text),
    notes: Type.Array(Text),
  },
  { ...closed, $id: 'urn:skein:schema:check.v1', title: 'Result of skein check' },
);
export type CheckDocument = Static<typeof CheckDocument>;

export const InitDocument = Type.Object(
  {
    schema: Type.Literal('skein.init.v1'),
    path: Text,
    written: described('False if the file was only printed.', Type.Boolean()),
    text: Text,
    jobs: described(
      'The result of each job on the last commit. Absent if the file was only printed, if there is no job, or with `problem`.',
      Type.Optional(
        Type.Array(
          Type.Object(
            {
              name: Text,
              result: described(
                'A job that has `failed` still judges changes. One that is `unusable` cannot reach its tests, and stops a run.',
                Type.Enum(['passed', 'failed', 'unusable', 'not-tried']),
              ),
              reason: described('Why it was not tried.', Type.Optional(Text)),
              steps: Type.Array(Verdict),
              unusable: Type.Array(UnusableCheck),
            },
            closed,
          ),
        ),
      ),
    ),
    problem: described(
      'Why the jobs could not be tried after the file was written.',
      Type.Optional(Type.Object({ what: Text, details: Type.Array(Text) }, closed)),
    ),
  },
  { ...closed, $id: 'urn:skein:schema:init.v1', title: 'Result of skein init' },
);
export type InitDocument = Static<typeof InitDocument>;

/** The output of `skein doctor`. */
export const DoctorDocument = Type.Object(
  {
    schema: Type.Literal('skein.doctor.v1'),
    fit: described(
      'True if nothing prevents a run. The exit code is then 0, and otherwise 4.',
      Type.Boolean(),
    ),
    repository: orNull(Text),
    versions: RunSummary.properties.versions,
    findings: described(
      'The results. `state` is `fit` (passed), `less` (warning) or `missing` (prevents a run); `next` is the suggested fix, or empty.',
      Type.Array(
        Type.Object(
          { about: Text, state: Type.Enum(['fit', 'less', 'missing']), what: Text, next: Text },
          closed,
        ),
      ),
    ),
  },
  { ...closed, $id: 'urn:skein:schema:doctor.v1', title: 'Result of skein doctor' },
);
export type DoctorDocument = Static<typeof DoctorDocument>;

/** The schemas by their file name under `schema/`. */
export const SCHEMAS: Readonly<Record<string, TSchema>> = {
  'run-summary.v1.json': RunSummary,
  'run-event.v1.json': RunEvent,
  'plan.v1.json': PlanDocument,
  'problem.v1.json': ProblemDocument,
  'compare.v1.json': Comparison,
  'check.v1.json': CheckDocument,
  'init.v1.json': InitDocument,
  'doctor.v1.json': DoctorDocument,
  'skein-yaml.v1.json': SkeinFile,
};

export function schemaText(schema: TSchema): string {
  return `${JSON.stringify({ $schema: 'https://json-schema.org/draft/2020-12/schema', ...schema }, null, 2)}\n`;
}
