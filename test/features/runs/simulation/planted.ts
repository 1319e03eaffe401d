/** Bugs put on purpose into host, actor or world, each with the checker that has to notice. */
import type {
  Activity,
  Context,
  Effects,
  ActivityOutcome,
  Actor,
  ActorInput,
  StoredWrite,
} from '../../../../src/core/ports/index.ts';
import type { Envelope } from '../../../../src/core/protocol/index.ts';
import { work } from '../../../../src/features/runs/contracts/index.ts';
import type { Json } from '../../../../src/core/kernel/index.ts';
import type { WorkActor } from '../../../../src/features/runs/core/index.ts';
import type { SimPorts, Simulation } from '../../../../src/runtime/simulation/index.ts';
import {
  agentSpec,
  type CHECKERS,
  judgedTask,
  PLAN,
  type Plan,
  type Plant,
  probeSpec,
  taskSpec,
} from './work-world.ts';

export interface PlantedBug extends Plant {
  readonly bug: string;
  /** Where drawn plans would meet it too seldom. */
  readonly plan?: Plan;
  readonly caughtBy: keyof typeof CHECKERS | 'liveness';
  /** Where to begin looking: a seed that showed it once. */
  readonly from?: number;
}

/** Rivals for a task that a probe found, a task that stands on it, and a probe that comes last. */
export const FOUND: Plan = {
  ...PLAN,
  agents: [
    agentSpec('honest', 0, 'goal'),
    agentSpec('liar', 0, 'goal'),
    agentSpec('heavy', 0, 'goal'),
  ],
  probes: [probeSpec('early'), probeSpec('late', { when: 'last' })],
  finds: {
    early: [
      judgedTask('one', ['goal-liar', 'goal-honest', 'goal-heavy']),
      judgedTask('two', ['goal-liar'], { needs: ['one'] }),
    ],
    late: [judgedTask('three', ['goal-honest'])],
  },
};

/**
 * Rivals that all come to something: candidates are outscored, and what they saw beside the winner
 * follows.
 */
const RIVALS: Plan = {
  ...PLAN,
  agents: [agentSpec('honest', 0, 'goal'), agentSpec('slow', 0, 'goal')],
  tasks: ['a', 'b', 'c'].map((id) => judgedTask(id, ['goal-honest', 'goal-slow'])),
};

const RED: Plan = { ...PLAN, files: new Map([...PLAN.files, ['src/lint.txt', 'any before']]) };

type Handle = (input: ActorInput, context: Context, out: Effects) => void;

/** The actor with its inputs or effects changed on the way. */
function around(actor: WorkActor, handle: (next: Handle) => Handle): Actor {
  const next: Handle = (input, context, out) => actor.handle(input, context, out);
  return {
    name: actor.name,
    recordVersion: actor.recordVersion,
    contracts: actor.contracts,
    load: (records, now, out) => actor.load(records, now, out),
    query: (question) => actor.query(question as { kind: 'view' }),
    handle: handle(next),
  };
}

function withSpec(actor: WorkActor, change: (spec: work.RunSpec) => work.RunSpec): Actor {
  return around(actor, (next) => (input, context, out) => {
    if (input.kind !== 'message' || input.envelope.type !== work.RunIntent.type) {
      return next(input, context, out);
    }
    const envelope: Envelope = {
      ...input.envelope,
      data: change(input.envelope.data as work.RunSpec),
    };
    next({ kind: 'message', envelope }, context, out);
  });
}

function withPut(
  actor: WorkActor,
  change: (table: string, value: Json) => Json | undefined,
): Actor {
  return around(actor, (next) => (input, context, out) => {
    next(input, context, {
      ...out,
      put: (table, key, value) => {
        const changed = value === null ? null : change(table, value);
        if (changed !== undefined) out.put(table, key, changed);
      },
    });
  });
}

function withPerform(actor: WorkActor, change: (activity: Activity) => Activity): Actor {
  return around(actor, (next) => (input, context, out) => {
    next(input, context, {
      ...out,
      perform: (key, activity) => out.perform(key, change(activity)),
    });
  });
}

function withRecords(
  ports: SimPorts,
  change: (records: readonly StoredWrite[]) => readonly StoredWrite[],
): SimPorts {
  return {
    ...ports,
    store: {
      ...ports.store,
      open: (done) =>
        ports.store.open((error, opened) => {
          done(error, opened === null ? null : { ...opened, records: change(opened.records) });
        }),
    },
  };
}

/** Tasks as a restarting host finds them. */
function withTasks(
  ports: SimPorts,
  change: (task: work.TaskRecord, all: readonly work.TaskRecord[]) => work.TaskRecord,
): SimPorts {
  return withRecords(ports, (records) => {
    const tasks = records
      .filter(({ table }) => table === 'task')
      .map(({ value }) => JSON.parse(value) as work.TaskRecord);
    return records.map((record) =>
      record.table === 'task'
        ? {
            ...record,
            value: JSON.stringify(change(JSON.parse(record.value) as work.TaskRecord, tasks)),
          }
        : record,
    );
  });
}

/** The task with this attempt in the queue. */
function again(task: work.TaskRecord, attempt: work.AttemptRecord | undefined): work.TaskRecord {
  if (attempt === undefined) return task;
  const { fence, base } = attempt;
  const nothing = { onto: '', commit: '', tree: '', violations: [], failure: '', conflicts: [] };
  const landing: work.LandingEntry = {
    position: 1000,
    fence,
    stage: 'waiting',
    change: attempt.change!,
    base,
    ...nothing,
  };
  return {
    ...task,
    state: 'queued',
    landing,
    attempts: [...task.attempts.filter((one) => one.fence !== fence), attempt],
  };
}

/** A store that says durable as soon as it was asked. */
function acknowledgesEarly(ports: SimPorts, simulation: Simulation): SimPorts {
  return {
    ...ports,
    store: {
      ...ports.store,
      commit: (commit, done) => {
        ports.store.commit(commit, () => {});
        simulation.timeline.after(0, () => done(null, commit.sequence));
      },
    },
  };
}

export const PLANTED: readonly PlantedBug[] = [
  {
    bug: 'every check of a commit is reported as passed',
    caughtBy: 'truthful',
    plan: { ...RED, tasks: [taskSpec('one')] },
    actor: (actor) =>
      withPerform(actor, (activity) => ({
        ...activity,
        payload: JSON.parse(JSON.stringify(activity.payload).replaceAll('red (', 'green (')),
      })),
  },
  {
    bug: 'an interrupted attempt is free',
    from: 2,
    caughtBy: 'charged',
    plan: {
      ...PLAN,
      attended: true,
      tasks: ['a', 'b'].map((id) => taskSpec(id)),
      steps: [{ at: 15_000, act: 'kill' }],
    },
    actor: (actor) =>
      withPut(actor, (table, value) => {
        if (table !== 'task') return value;
        const task = value as unknown as work.TaskRecord;
        const attempts = task.attempts.map((each) =>
          each.outcome === 'interrupted' ? { ...each, cost: 0 } : each,
        );
        return { ...task, attempts } as unknown as Json;
      }),
  },
  {
    bug: 'a change that needs review lands without an approval',
    caughtBy: 'screened',
    plan: { ...PLAN, attended: true, agents: [agentSpec('stray')], tasks: [taskSpec('one')] },
    actor: (actor) => withSpec(actor, (spec) => ({ ...spec, allow: ['lock-file', 'ci'] })),
  },
  {
    bug: 'effects leave before their commit is durable',
    caughtBy: 'durable',
    tamper: acknowledgesEarly,
  },
  {
    bug: 'a message is acknowledged before its commit is durable',
    caughtBy: 'acknowledged',
    tamper: acknowledgesEarly,
  },
  {
    bug: 'an outcome with a stale fencing token is accepted',
    from: 53,
    caughtBy: 'concurrency',
    tamper: (ports) => {
      const newest = new Map<string, (outcome: ActivityOutcome) => void>();
      return {
        ...ports,
        activities: {
          ...ports.activities,
          start: (request, done) => {
            newest.set(request.key, done);
            ports.activities.start(request, (outcome) => newest.get(request.key)!(outcome));
          },
        },
      };
    },
  },
  {
    bug: 'a landing in flight is forgotten at a restart',
    from: 88,
    caughtBy: 'liveness',
    tamper: (ports) =>
      withRecords(ports, (records) => records.filter(({ key }) => !key.startsWith('work/land/'))),
  },
  {
    bug: 'the branch is moved without compare-and-swap',
    caughtBy: 'fast-forward',
    landsBlindly: true,
  },
  {
    bug: 'a task that landed is open again after a restart',
    from: 6,
    caughtBy: 'landed-once',
    tamper: (ports) =>
      withRecords(ports, (records) =>
        records.map((record) =>
          record.table === 'task'
            ? { ...record, value: record.value.replace('"state":"landed"', '"state":"ready"') }
            : record,
        ),
      ),
  },
  { bug: 'checks pass without running', caughtBy: 'green', checksNothing: true },
  { bug: 'the text of a change is not screened', caughtBy: 'screened', screensNothing: true },
  {
    bug: 'an at-most-once activity runs again after a crash',
    caughtBy: 'once',
    tamper: (ports) =>
      withRecords(ports, (records) =>
        records.map((record) =>
          record.table === 'activity'
            ? { ...record, value: record.value.replace('"kind":"once"', '"kind":"idempotent"') }
            : record,
        ),
      ),
  },
  {
    bug: 'task dependencies are ignored',
    caughtBy: 'needs',
    actor: (actor) =>
      withSpec(actor, (spec) => ({
        ...spec,
        tasks: spec.tasks.map((task) => ({ ...task, needs: [] })),
      })),
  },
  {
    bug: 'one agent too many runs',
    caughtBy: 'concurrency',
    actor: (actor) =>
      withSpec(actor, (spec) => ({
        ...spec,
        limits: { ...spec.limits, agentsMax: spec.limits.agentsMax + 1 },
      })),
  },
  {
    bug: 'the cost limit is ignored',
    caughtBy: 'budget',
    actor: (actor) =>
      withSpec(actor, (spec) => ({ ...spec, limits: { ...spec.limits, costMax: null } })),
  },
  {
    bug: 'an agent receives the output of another agent',
    caughtBy: 'secrets',
    actor: (actor) =>
      withPerform(actor, (activity) => {
        if (activity.name !== 'work.agent') return activity;
        const payload = activity.payload as work.AgentPayload;
        const others = actor
          .query({ kind: 'view' })
          .tasks.flatMap(({ session }) => (session === null ? [] : [session]));
        return { ...activity, payload: { ...payload, failures: [...payload.failures, ...others] } };
      }),
  },
  {
    bug: 'a changed record is not stored',
    caughtBy: 'load-equals',
    actor: (actor) =>
      withPut(actor, (table, value) =>
        (value as { state?: string }).state === 'taking' ? undefined : value,
      ),
  },
  {
    bug: 'a task is called landed before its commit is on the branch',
    caughtBy: 'recorded',
    actor: (actor) =>
      withPut(actor, (table, value) => {
        const task = value as unknown as work.TaskRecord;
        return table === 'task' && task.state === 'landing'
          ? ({ ...task, state: 'landed', commit: task.landing!.commit } as unknown as Json)
          : value;
      }),
  },
  {
    bug: 'an agent is started once more after the stop',
    caughtBy: 'stopped',
    actor: (actor) => {
      let last: Activity<work.AgentPayload> | null = null;
      return around(actor, (next) => (input, context, out) => {
        const before = actor.query({ kind: 'view' }).run?.phase;
        next(input, context, {
          ...out,
          perform: (key, activity) => {
            if (activity.name === 'work.agent') last = activity as Activity<work.AgentPayload>;
            out.perform(key, activity);
          },
        });
        if (
          before === 'stopped' ||
          actor.query({ kind: 'view' }).run?.phase !== 'stopped' ||
          last === null
        ) {
          return;
        }
        out.perform(`agent/${last.payload.task.id}`, { ...last, fence: last.fence + 1000 });
      });
    },
  },
  {
    bug: 'a batch lands with the next change, which nobody checked',
    from: 40,
    caughtBy: 'green',
    actor: (actor) =>
      withPerform(actor, (activity) => {
        if (activity.name !== 'work.land') return activity;
        const payload = activity.payload as work.LandPayload;
        const next = actor
          .query({ kind: 'view' })
          .tasks.find(
            ({ landing }) =>
              landing !== null && landing.onto === payload.commit && landing.commit !== '',
          );
        if (next === undefined) return activity;
        const { commit, fence } = next.landing!;
        const chain = [...payload.chain, { task: next.spec.id, fence, commit }];
        return { ...activity, payload: { ...payload, commit, chain } };
      }),
  },
  {
    bug: 'a candidate that was outscored lands as well after a restart',
    from: 20,
    caughtBy: 'landed-once',
    plan: RIVALS,
    tamper: (ports) =>
      withTasks(ports, (task) =>
        again(
          task,
          task.attempts.find(({ outcome }) => outcome === 'outscored'),
        ),
      ),
  },
  {
    bug: 'the winner lands a second time through the task that follows it',
    from: 17,
    caughtBy: 'worthwhile',
    plan: RIVALS,
    tamper: (ports) =>
      withTasks(ports, (task, all) => {
        const before = all.find(
          ({ spec }) => task.spec.needs[0] === spec.id && task.spec.id.startsWith(`${spec.id}.`),
        );
        const winner = before?.attempts.find(({ outcome }) => outcome === 'landed');
        return task.attempts.length > 0 ? task : again(task, winner);
      }),
  },
  {
    bug: 'the candidates of rivals are not compared',
    caughtBy: 'best',
    actor: (actor) =>
      around(actor, (next) => (input, context, out) => {
        const { outcome, key } = input.kind === 'activity' ? input : { outcome: null, key: '' };
        if (input.kind !== 'activity' || outcome?.status !== 'done' || !key.startsWith('vet/')) {
          return next(input, context, out);
        }
        const value = outcome.value as work.VetResult;
        next(
          {
            ...input,
            outcome: { ...outcome, value: { ...value, closed: value.closed.slice(0, 1) } },
          },
          context,
          out,
        );
      }),
  },
  {
    bug: 'an agent that has tasks of its own is given other tasks',
    from: 2,
    caughtBy: 'rivals',
    actor: (actor) =>
      withSpec(actor, (spec) => ({
        ...spec,
        agents: spec.agents.map((agent) => ({ ...agent, only: null })),
      })),
  },
  {
    bug: 'the tasks of a probe are added again after a restart',
    caughtBy: 'found-once',
    plan: FOUND,
    tamper: (ports) =>
      withRecords(ports, (records) =>
        records.map((record) =>
          record.table === 'probe'
            ? { ...record, value: record.value.replace('"state":"done"', '"state":"waiting"') }
            : record,
        ),
      ),
  },
  {
    bug: 'probes that should run last start early',
    from: 2,
    caughtBy: 'probes',
    actor: (actor) =>
      withSpec(actor, (spec) => ({
        ...spec,
        probes: spec.probes.map((probe) => ({ ...probe, when: 'first' as const })),
      })),
  },
  {
    bug: 'a halt counts as a failure of the host',
    from: 45,
    caughtBy: 'held',
    plan: { ...PLAN, tasks: [taskSpec('a'), taskSpec('b')], steps: [{ at: 1, act: 'halt' }] },
    actor: (actor) =>
      around(actor, (next) => (input, context, out) => {
        if (input.kind !== 'activity' || input.outcome.status !== 'refused') {
          return next(input, context, out);
        }
        const { detail } = input.outcome.refusal;
        next(
          { ...input, outcome: { status: 'refused', refusal: { reason: 'unavailable', detail } } },
          context,
          out,
        );
      }),
  },
  {
    bug: 'the repair of a failing check is not verified',
    caughtBy: 'mended',
    plan: RED,
    mendsNothing: true,
  },
  {
    bug: 'an outcome is dropped',
    from: 1,
    caughtBy: 'liveness',
    actor: (actor) =>
      around(actor, (next) => (input, context, out) => {
        if (
          input.kind === 'activity' &&
          input.key.startsWith('take/') &&
          input.outcome.status === 'failed'
        ) {
          return;
        }
        next(input, context, out);
      }),
  },
];
