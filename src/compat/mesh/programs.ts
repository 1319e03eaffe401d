/**
 * Runs the external programs behind a mesh's jobs. A *job* is a piece of work that is delegated to one mesh agent, and needs a
 * capability such as `reasoning`. Each capability can have one program, which may be any coding agent or command that `skein run`
 * could start.
 *
 * A job can read the files of the project in which the mesh was started, but write only to its own directory. The process
 * supervisor starts every program, and ends it when the mesh's process exits, on a halt, or at a limit.
 */
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { work } from '../../core/contracts/index.ts';
import { JOB_ACTIVITY, type JobPayload, type JobResult, NOTIFY_ACTIVITY, type NotifyPayload } from './core/index.ts';
import {
  type ActivitiesOptions,
  type ActivityFunction,
  connectSupervisor,
  type Exec,
  fileBlobs,
  HaltRegister,
  ownIdentity,
  type SupervisorClient,
} from '../../runtime/embedded/index.ts';
import { agentActivity, resolveAgent } from '../../shared/agents/index.ts';
import { childEnv, freePort } from '../../shared/workspace/index.ts';
import { LoopDetector } from '../../core/budget/index.ts';
import { StagedAgents } from '../../platform/halt/halt-watch.ts';
import { openHome } from '../../platform/halt/halts.ts';
import { refuse } from '../../platform/problem.ts';
import type { Outcome } from '../../platform/types.ts';
import { withSandboxPaths } from '../../shared/workspace/sandbox-paths.ts';
import { type ProgramLimits, Spending } from './spending.ts';
import { priceNotes } from '../../shared/agents/cost/price-notes.ts';

/** The number of successful jobs whose durations are kept, to estimate how long one takes. */
const DURATIONS_KEPT = 100;
const NOTIFY_MS = 20_000;

/** The program for each capability. */
export type Programs = Readonly<Record<string, work.AgentSpec>>;

export interface ProgramsOptions {
  readonly home: string;
  /** The directory in which the mesh was started, which is the programs' working directory. */
  readonly place: string;
  readonly programs: Programs;
  readonly limits: ProgramLimits;
  readonly sandbox: work.RunSpec['sandbox'];
  /**
   * The shell command that notifies a person of a question that was delegated to them. If null, the question only appears in the
   * console and in `skein status mesh`.
   */
  readonly tell: string | null;
  /** Returns the halt scopes that cover an agent, starting with its own. */
  readonly scopesOf: (agent: number) => readonly string[];
}

interface JobEnd {
  readonly result: JobResult;
  /**
   * True if the job's end was not its own doing: it could not start, or it hit a limit that it shares with other jobs. When
   * concurrency is raised after a halt, such a job counts neither as a success nor as a failure.
   */
  readonly isOthers: boolean;
}

export class MeshPrograms {
  readonly activities: ActivitiesOptions;
  readonly #options: ProgramsOptions;
  #supervisor: Promise<SupervisorClient> | null = null;
  #staged: { readonly agents: StagedAgents; readonly register: HaltRegister } | null = null;
  readonly #openedAt = Date.now();
  readonly #durations: number[] = [];
  readonly #spending: Spending;

  constructor(options: ProgramsOptions) {
    this.#options = options;
    const spending = (this.#spending = new Spending(Object.values(options.programs), options.limits));
    // Starts a process through the supervisor. Its resource use counts against the mesh's limits, unless it is one of Skein's own
    // git commands (`plumbing`).
    const exec: Exec = async (argv, execOptions) => {
      const accounts = [...(execOptions.accounts ?? []), spending.meter.account];
      const result = await (
        await this.#connectedSupervisor()
      ).exec(argv, execOptions.plumbing === true ? execOptions : { ...execOptions, accounts });
      // `over` is set if the process exceeded a limit. If it is also `retryable`, it was stopped to free resources for the
      // others, so run fewer at once.
      if (result.over !== undefined && result.retryable === true) spending.meter.reduceConcurrency();
      return result;
    };
    this.activities = {
      table: { [JOB_ACTIVITY]: this.#runWhenAdmitted, [NOTIFY_ACTIVITY]: this.#notify },
      exec: withSandboxPaths(exec, options.place, [join(options.home, 'mesh', 'jobs')], [options.home]),
      blobs: fileBlobs(join(options.home, 'mesh', 'blobs')),
      atOnce: {
        /** A getter, because the concurrency limit can be lowered while the mesh runs. */
        get [JOB_ACTIVITY]() {
          return spending.places;
        },
      },
    };
  }

  /** Returns the job's output directory, the only place where it may write. */
  directoryOf(job: number): string {
    return join(this.#options.home, 'mesh', 'jobs', String(job));
  }

  async close(): Promise<void> {
    await (await this.#supervisor)?.close();
    this.#staged?.register.close();
  }

  /**
   * Returns the process supervisor. It is started on first use, because most meshes run no program. A supervisor that has been
   * halted starts no more programs, so a new supervisor replaces it.
   */
  async #connectedSupervisor(): Promise<SupervisorClient> {
    const current = this.#supervisor;
    const isHalted = (await current)?.halted;
    if (isHalted === false) return current!;
    if (this.#supervisor === current) this.#supervisor = current === null ? this.#connect() : this.#replace(await current);
    return this.#supervisor!;
  }

  async #replace(halted: SupervisorClient): Promise<SupervisorClient> {
    await halted.close();
    return this.#connect();
  }

  #connect(): Promise<SupervisorClient> {
    const { home } = this.#options;
    const record = join(home, 'mesh', 'processes.jsonl');
    const halt = { path: join(home, 'halt.db'), scopes: ['mesh'], who: 'warden mesh', process: ownIdentity(), record };
    // `answers: 'stop'`: the supervisor acknowledges the halts that abort work, but not those that let it finish.
    return connectSupervisor({ run: 'mesh', record, halt: { ...halt, answers: 'stop' } });
  }

  /**
   * Runs a job once there is a free slot. After a halt is lifted, `StagedAgents` raises the number of slots in stages, depending
   * on whether the jobs of each stage succeed.
   */
  readonly #runWhenAdmitted: ActivityFunction<JobPayload, JobResult> = async (payload, io) => {
    const began = performance.now();
    const run = async (): Promise<JobEnd> => this.#runJob(payload, io);
    const recordOutcome = ({ result: { ok }, isOthers }: JobEnd): boolean | null => {
      if (ok) this.#durations.push(performance.now() - began);
      if (this.#durations.length > DURATIONS_KEPT) this.#durations.shift();
      return isOthers ? null : ok;
    };
    return (await this.#stagedAgents().runWhenAdmitted(this.#options.scopesOf(payload.agent), io.signal, run, recordOutcome))
      .result;
  };

  #stagedAgents(): StagedAgents {
    if (this.#staged !== null) return this.#staged.agents;
    const { home } = this.#options;
    const register = new HaltRegister({ path: join(home, 'halt.db') });
    const agents = new StagedAgents({
      register,
      scope: 'mesh',
      scopes: ['global', 'mesh'],
      since: () => this.#openedAt,
      full: this.#spending.places,
      operator: () => openHome({ home, operatorSeed: join(home, 'operator.seed') }),
      durations: () => this.#durations,
    });
    this.#staged = { agents, register };
    return agents;
  }

  /** Runs the program for the job's capability, within the spending limits. */
  readonly #runJob: ActivityFunction<JobPayload, JobEnd> = async ({ job, agent, capability, text }, io) => {
    const { place, programs, sandbox } = this.#options;
    const program = programs[capability];
    const refused = (answer: string): JobEnd => ({ result: { ok: false, answer, cost: null }, isOthers: true });
    if (program === undefined) return refused(`this mesh was started without a program for ${capability}`);
    const workspace = this.directoryOf(job);
    await mkdir(workspace, { recursive: true });
    const exec: Exec = (argv, execOptions) => io.exec(argv, { ...execOptions, cwd: place, label: `agent ${agent}, job ${job}` });
    // A job is run with the same activity as an attempt of `skein run`, so it is described as a task. The title equals the text,
    // so that the prompt does not contain it twice.
    const task = { ...work.WITHOUT_GOAL, ...UNUSED_TASK_FIELDS, id: `job-${job}`, title: text.trim(), text };
    const payload = { run: 'mesh', repository: place, task, fence: 1, workspace, failures: [], session: null, sandbox };
    const done = await this.#spending.run({ ...payload, agent: program }, io.signal, (budget) =>
      this.#runProgram({ ...payload, agent: program, budget }, { ...io, exec }),
    );
    if (typeof done === 'string') return refused(done);
    const { exitCode, ended, over, tail, cost } = done;
    const ok = ended === 'exit' && exitCode === 0;
    const why =
      over !== undefined ? this.#spending.describeLimit(over) : ended === 'exit' ? `exited with code ${exitCode}` : ended;
    const isOthers = over !== undefined && over.scope !== 'attempt';
    return { result: { ok, answer: ok ? tail : `${why}: ${tail}`, cost }, isOthers };
  };

  /** Runs the user's notification command in a shell, with the mesh's environment and the question on stdin. */
  readonly #notify: ActivityFunction<NotifyPayload, JobResult> = async ({ job, person, text }, io) => {
    const { place, tell } = this.#options;
    if (tell === null) return { ok: true, answer: '', cost: null };
    const env: Record<string, string> = { SKEIN_PERSON: person, SKEIN_JOB: String(job) };
    for (const [name, value] of Object.entries(process.env)) if (value !== undefined) env[name] ??= value;
    const execOptions = { cwd: place, env, stdin: text, timeoutMs: NOTIFY_MS, keepBytes: 2_000, outputBytesMax: 1e6 } as const;
    const done = await io.exec(['/bin/sh', '-c', tell], { ...execOptions, label: `notifying ${person} of job ${job}` });
    const ok = done.ended === 'exit' && done.exitCode === 0;
    const why = done.ended === 'exit' ? `the command exited with code ${done.exitCode}` : done.ended;
    return { ok, answer: ok ? '' : `${why}: ${done.stderr.toString().trim() || done.error}`, cost: null };
  };

  /** Starts a program as `skein run` does, but with the job's text as the whole prompt, and without watching a git repository. */
  readonly #runProgram: ActivityFunction<work.AgentPayload, work.AgentResult> = agentActivity({
    environment: async (names, temp) => childEnv({ from: process.env, temp, port: await freePort(), passEnv: names }),
    loop: () => {
      const detector = new LoopDetector();
      return { feed: (line) => detector.push(line) !== null };
    },
    watch: () => Promise.resolve(() => Promise.resolve([])),
    prompt: ({ text }) => text,
    onUsage: async ({ task }, usage) => this.#spending.onUsage(task.id, usage),
    meter: (payload) => this.#spending.meter.begin(payload),
  });
}

/** Parses `--agent CAPABILITY=AGENT` values such as `reasoning=claude`. The agents are the same as for `skein run`. */
export function programsFor(
  agentArgs: readonly string[],
  passEnv: readonly string[],
  from: Parameters<typeof resolveAgent>[1],
): Outcome<Programs> {
  const programs: Record<string, work.AgentSpec> = {};
  for (const agentArg of agentArgs) {
    const [, capability, spec] = /^([a-z][\w-]*)=(.+)$/s.exec(agentArg) ?? [];
    if (capability === undefined || spec === undefined) {
      return refuse({
        kind: 'usage',
        what: `invalid --agent "${agentArg}": expected CAPABILITY=AGENT`,

        next: "skein mesh up --agent 'reasoning=./analyse.sh {task}'",
      });
    }
    const found = resolveAgent({ name: capability, spec, args: [], passEnv, timeoutMs: null, attemptPrice: null }, from);
    if (!found.ok) return refuse({ kind: 'missing', what: found.what, next: found.next });
    programs[capability] = found.agent;
  }
  return { ok: true, value: programs };
}

/** How the cost limit covers the programs. The remedy after a note's semicolon is in skein.yaml, which a mesh does not read. */
export function programPriceNotes(programs: Programs, env: Parameters<typeof priceNotes>[1]): string[] {
  return priceNotes(Object.values(programs), env).map((note) => note.replace(/; .*/, ''));
}

/** Fillers for the fields of a run's task that have no meaning for a job. `given` marks a task that a person requested. */
const UNUSED_TASK_FIELDS = { needs: [], claims: [], checks: [], agent: null, estimate: 0, given: true };
