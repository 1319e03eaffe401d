/**
 * The real `work` actor in virtual time, with scripted agents. Every task has a hidden difficulty
 * and every agent a skill; an attempt passes the checks if the skill exceeds the difficulty, give
 * or take some luck. The draws depend on the seed, the task and the agent alone, so two routing
 * strategies face the same work.
 */
import { work } from '../../../../src/features/runs/contracts/index.ts';
import { makePlan, WorkActor, type WorkView } from '../../../../src/features/runs/core/index.ts';
import { sortByDependencies } from '../../../../src/features/runs/tasks/core/task-order.ts';
import { markCritical } from '../../../../src/features/runs/plan/plan-routing.ts';
import { seededRandom } from '../../../../src/core/kernel/index.ts';
import type {
  Activity,
  Context,
  Effects,
  ActorInput,
  StoredRecord,
} from '../../../../src/core/ports/index.ts';
import type { Contract } from '../../../../src/core/protocol/index.ts';

export const USD = 1e6;
const LUCK = 0.15;
/** What the diff and the error of a rejected attempt add to the skill of the next one. */
const REPAIR_BONUS = 0.05;
const BLOB = { sha256: '0'.repeat(64), bytes: 0 };

export interface ScriptedAgent {
  readonly name: string;
  /** USD per attempt; null = unknown. */
  readonly price: number | null;
  /** The share of tasks that it solves; by capability where it differs. */
  readonly skill: number;
  readonly skills?: Readonly<Record<string, number>>;
  readonly capabilities?: readonly string[];
  readonly standing?: work.AgentStanding;
  /** It reports its price as the cost of each attempt instead of declaring it. */
  readonly reports?: boolean;
  readonly atOnce?: number;
  /** Mean time of an attempt. Default: a minute. */
  readonly ms?: number;
  /** Shares of attempts that its provider refuses, and in which its program crashes. */
  readonly rateLimited?: number;
  readonly crashes?: number;
}

export interface Workload {
  readonly seed: string;
  readonly agents: readonly ScriptedAgent[];
  readonly tasks: readonly work.TaskSpec[];
  /** The difficulty is drawn again for every attempt, so a failure says nothing about the task. */
  readonly isIndependent?: boolean;
  readonly routing?: work.Routing;
  readonly quarantine?: number;
  readonly limits?: Partial<work.Limits>;
}

export function task(id: string, more: Partial<work.TaskSpec> = {}): work.TaskSpec {
  const plain = {
    title: id,
    text: '',
    needs: [],
    claims: [],
    checks: [],
    agent: null,
    estimate: 0,
    given: true,
  };
  return { id, ...plain, ...work.WITHOUT_GOAL, ...more };
}

/** The first `chain` of them depend on each other. */
export function tasks(count: number, chain = 0): work.TaskSpec[] {
  return Array.from({ length: count }, (_, i) =>
    task(`t${i}`, i > 0 && i < chain ? { needs: [`t${i - 1}`] } : {}),
  );
}

/** `nth`: how many attempts the agent has already made at this task. */
export function solves(
  seed: string,
  id: string,
  agent: string,
  skill: number,
  nth: number,
): boolean {
  const difficulty = seededRandom(`${seed}/difficulty/${id}`).unit();
  const luck = (2 * seededRandom(`${seed}/luck/${id}/${agent}/${nth}`).unit() - 1) * LUCK;
  return difficulty + luck < skill + (nth > 0 ? REPAIR_BONUS : 0);
}

export class ScriptedPool {
  now = 0;
  readonly ledger: Record<string, unknown>[] = [];
  readonly timers = new Map<string, number>();
  readonly #workload: Workload;
  readonly #records = new Map<string, StoredRecord>();
  readonly #flights = new Map<string, { readonly at: number; readonly input: ActorInput }>();
  /** Commits that contain a change which fails the checks. */
  readonly #flawed = new Set<string>();
  readonly #tries = new Map<string, number>();
  #actor = new WorkActor();
  readonly #out = {
    put: (table: string, key: string, value: never) =>
      this.#records.set(`${table}/${key}`, { table, key, version: 1, value }),
    perform: (key: string, activity: Activity) => {
      const [ms, value] = this.#perform(activity);
      const input = {
        kind: 'activity',
        key,
        fence: activity.fence,
        outcome: { status: 'done', value },
      } as ActorInput;
      this.#flights.set(key, { at: this.now + ms, input });
    },
    cancel: (key: string) => this.#flights.delete(key),
    timer: (key: string, at: number | null) =>
      at === null ? this.timers.delete(key) : this.timers.set(key, at),
    audit: ({ body }: { body: Record<string, unknown> }) => this.ledger.push(body),
    measure() {},
  } as unknown as Effects;

  constructor(workload: Workload) {
    this.#workload = workload;
    const agents = workload.agents.map(specOf);
    const own = workload.agents.flatMap(({ name, atOnce }) =>
      atOnce === undefined ? [] : [{ name, atOnce }],
    );
    const limits = {
      agentsMax: 4,
      checksMax: 2,
      attemptsMax: 3,
      wallTime: 1e12,
      costMax: null,
      agents: own,
      ...workload.limits,
    };
    const plan = makePlan(workload.tasks, { agents, checks: [], limits });
    if (!plan.ok) throw new Error(plan.problems.join('; '));
    const marked = new Map(markCritical(workload.tasks, plan).map((one) => [one.id, one]));
    const place = {
      run: '1',
      repository: '/scripted',
      base: 'base',
      baseTree: 'base',
      branch: 'b',
      planHash: plan.hash,
    };
    this.send(work.RunIntent, {
      ...place,
      tasks: sortByDependencies(plan.order.map((id) => marked.get(id)!)),
      agents,
      limits,
      checks: [],
      probes: [],
      sandbox: 'none',
      setup: null,
      ...(workload.quarantine === undefined ? {} : { quarantine: workload.quarantine }),
      ...(workload.routing === undefined ? {} : { routing: workload.routing }),
    });
  }

  get view(): WorkView & { readonly run: work.RunRecord } {
    return this.#actor.query({ kind: 'view' }) as WorkView & { readonly run: work.RunRecord };
  }

  send({ type }: Contract, data: object): void {
    this.#handle({ kind: 'message', envelope: { type, data } } as ActorInput);
  }

  /** Replaces the actor by one that is loaded from its records. */
  reload(): void {
    this.#actor = new WorkActor();
    this.#actor.load(this.#records.values(), this.now, { ...this.#out, timer() {} });
  }

  /**
   * To the end of the run. `afterInput` is called whenever the actor has handled everything that is
   * due.
   */
  run(afterInput: (pool: ScriptedPool) => void = () => {}): this {
    while (this.view.run.endedAt === null) {
      const [key, at, isTimer] = this.#next();
      if (at > this.now) afterInput(this);
      this.now = Math.max(this.now, at);
      const input = isTimer ? ({ kind: 'timer', key } as const) : this.#flights.get(key)!.input;
      (isTimer ? this.timers : this.#flights).delete(key);
      this.#handle(input);
    }
    return this;
  }

  #next(): readonly [key: string, at: number, isTimer: boolean] {
    let next: readonly [string, number, boolean] = ['', Infinity, false];
    for (const [key, at] of this.timers) if (at < next[1]) next = [key, at, true];
    for (const [key, { at }] of this.#flights) if (at < next[1]) next = [key, at, false];
    return next;
  }

  #handle(input: ActorInput): void {
    this.#actor.handle(input, { now: this.now } as Context, this.#out);
  }

  #perform({ name, payload }: Activity): readonly [ms: number, value: unknown] {
    const {
      task: id,
      fence,
      onto,
      commit,
      tree,
    } = payload as work.ComposePayload & work.CheckPayload;
    const change = `${typeof id === 'string' ? id : ''}/${fence}`;
    switch (name) {
      case 'work.baseline':
        return [1000, { verdicts: [], blob: BLOB, unstable: [], serial: false, notes: [] }];
      case 'work.workspace':
        return [
          100,
          {
            path: '/workspace',
            applied: (payload as work.WorkspacePayload).from !== null,
            ms: 100,
          },
        ];
      case 'work.agent':
        return this.#attempt(payload as work.AgentPayload);
      case 'work.take': {
        const crashed = this.#flawed.has(`crash/${change}`);
        const violations = crashed ? [{ rule: 'empty-change', detail: 'no change' }] : [];
        return [
          10,
          {
            commit: change,
            tree: change,
            files: [],
            filesTotal: crashed ? 0 : 1,
            folders: [],
            patch: BLOB,
            violations,
          },
        ];
      }
      case 'work.vet':
        return [10, { closed: [], more: 0, violations: [], failure: '' }];
      case 'work.compose': {
        const composed = `${change}@${this.now}`;
        if (this.#flawed.has(change) || this.#flawed.has(onto)) this.#flawed.add(composed);
        return [10, { ok: true, commit: composed, tree: composed }];
      }
      case 'work.check': {
        const violations = this.#flawed.has(tree)
          ? [{ rule: 'green-turned-red', detail: 'a test fails' }]
          : [];
        return [
          1000,
          { verdicts: [], violations, blob: BLOB, failure: violations[0]?.detail ?? '' },
        ];
      }
      case 'work.land':
        return [10, { ok: true, commit, already: false }];
      default:
        return [10, null];
    }
  }

  #attempt({
    task: { id, capabilities = [] },
    agent: { name },
    fence,
  }: work.AgentPayload): readonly [number, unknown] {
    const { seed, agents, isIndependent = false } = this.#workload;
    const agent = agents.find((one) => one.name === name)!;
    const random = seededRandom(`${seed}/attempt/${id}/${name}/${fence}`);
    const cost = agent.reports === true ? Math.round(agent.price! * USD) : null;
    const result = {
      exitCode: 0,
      ended: 'exit',
      cost,
      tokens: null,
      session: null,
      tail: '',
      touched: [],
    };
    if (random.chance(agent.rateLimited ?? 0)) {
      return [
        500,
        {
          ...result,
          cost: 0,
          exitCode: 1,
          durationMs: 500,
          provider: { kind: 'rate-limit', message: '429' },
        },
      ];
    }
    if (random.chance(agent.crashes ?? 0)) {
      this.#flawed.add(`crash/${id}/${fence}`);
      return [500, { ...result, exitCode: 1, durationMs: 500 }];
    }
    const nth = this.#tries.get(`${id}/${name}`) ?? 0;
    this.#tries.set(`${id}/${name}`, nth + 1);
    if (
      !solves(
        isIndependent ? `${seed}/${name}/${nth}` : seed,
        id,
        name,
        agent.skills?.[capabilities[0] ?? ''] ?? agent.skill,
        nth,
      )
    ) {
      this.#flawed.add(`${id}/${fence}`);
    }
    const durationMs = Math.round((agent.ms ?? 60_000) * (0.5 + random.unit()));
    return [durationMs, { ...result, durationMs }];
  }
}

function specOf({
  name,
  price,
  reports = false,
  capabilities,
  standing,
}: ScriptedAgent): work.AgentSpec {
  return {
    name,
    kind: 'shell',
    argv: [name],
    resume: [],
    usage: reports ? 'skein-jsonl' : 'none',
    passEnv: [],
    timeout: 1e9,
    attemptPrice: reports || price === null ? null : Math.round(price * USD),
    network: false,
    only: null,
    ...(capabilities === undefined ? {} : { card: { capabilities: [...capabilities] } }),
    ...(standing === undefined ? {} : { standing }),
  };
}
