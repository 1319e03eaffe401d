/**
 * The programs that agents of a live mesh run for their work: one for a capability, any agent that `skein run` could start. Each job has a
 * directory of its own, the only place where it may write; it sees the files of whoever started the mesh. Everything is started by
 * the warden, which ends it with the process of the mesh, with a halt or over a limit. Owns the warden; decides nothing.
 */
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { work } from '../../core/contracts/index.ts';
import { JOB_ACTIVITY, type JobPayload, type JobResult, TELL_ACTIVITY, type TellPayload } from './core/index.ts';
import {
  type ActivitiesOptions,
  type ActivityFunction,
  connectWarden,
  detectSandbox,
  type Exec,
  fileBlobs,
  HaltRegister,
  ownIdentity,
  type WardenClient,
} from '../../runtime/embedded/index.ts';
import { agentActivity, childEnv, freePort, resolveAgent } from '../run/adapters/index.ts';
import { LoopDetector } from '../../core/budget/index.ts';
import { StagedAgents } from '../../platform/halt/halt-watch.ts';
import { openHome } from '../../platform/halt/halts.ts';
import { refuse } from '../../platform/problem.ts';
import type { Outcome } from '../../platform/types.ts';
import { seeing } from '../run/adapters/sandbox-paths.ts';
import { type ProgramLimits, Spending } from './spending.ts';

/** Jobs that ended well and tell how long one takes. */
const REMEMBERED = 100;
const TELL_MS = 20_000;

/** By capability. */
export type Programs = Readonly<Record<string, work.AgentSpec>>;

export interface ProgramsOptions {
  readonly home: string;
  /** Where the mesh was started: programs begin there. */
  readonly place: string;
  readonly programs: Programs;
  readonly limits: ProgramLimits;
  /** What is run when a person is asked; null: nothing, and the question is on the console and in `skein status mesh`. */
  readonly tell: string | null;
  /** Scopes of halts in which an agent is, itself first. */
  readonly scopesOf: (agent: number) => readonly string[];
}

interface Ended {
  readonly result: JobResult;
  /** A limit that it shares with others is no failure of its own. */
  readonly isOthers: boolean;
}

export class MeshPrograms {
  readonly activities: ActivitiesOptions;
  readonly #options: ProgramsOptions;
  #warden: Promise<WardenClient> | null = null;
  #staged: { readonly agents: StagedAgents; readonly register: HaltRegister } | null = null;
  readonly #durations: number[] = [];
  readonly #spending: Spending;

  constructor(options: ProgramsOptions) {
    this.#options = options;
    const spending = (this.#spending = new Spending(Object.values(options.programs), options.limits));
    const exec: Exec = async (argv, wish) => {
      const accounts = [...(wish.accounts ?? []), spending.meter.account];
      const result = await (await this.#connected()).exec(argv, wish.plumbing === true ? wish : { ...wish, accounts });
      if (result.over !== undefined && result.retryable === true) spending.meter.gaveWay();
      return result;
    };
    this.activities = {
      table: { [JOB_ACTIVITY]: this.#inTurn, [TELL_ACTIVITY]: this.#tell },
      exec: seeing(exec, options.place, [join(options.home, 'mesh', 'jobs')], [options.home]),
      blobs: fileBlobs(join(options.home, 'mesh', 'blobs')),
      atOnce: {
        get [JOB_ACTIVITY]() {
          return spending.places;
        },
      },
    };
  }

  /** Where a job may write, and what it left. */
  directoryOf(job: number): string {
    return join(this.#options.home, 'mesh', 'jobs', String(job));
  }

  async close(): Promise<void> {
    await (await this.#warden)?.close();
    this.#staged?.register.close();
  }

  /** Most meshes run no program: its warden is started by the first. One that was halted starts nothing any more: another one does. */
  async #connected(): Promise<WardenClient> {
    const present = this.#warden;
    const isHalted = (await present)?.halted;
    if (isHalted === false) return present!;
    if (this.#warden === present) this.#warden = present === null ? this.#connect() : this.#replace(await present);
    return this.#warden!;
  }

  async #replace(halted: WardenClient): Promise<WardenClient> {
    await halted.close();
    return this.#connect();
  }

  #connect(): Promise<WardenClient> {
    const { home } = this.#options;
    const record = join(home, 'mesh', 'processes.jsonl');
    const halt = { path: join(home, 'halt.db'), scopes: ['mesh'], who: 'warden mesh', process: ownIdentity(), record };
    return connectWarden({ run: 'mesh', record, halt: { ...halt, answers: 'stop' } });
  }

  /** After a resume as many at once as its stage has places for. */
  readonly #inTurn: ActivityFunction<JobPayload, JobResult> = async (payload, io) => {
    const began = performance.now();
    const run = async (): Promise<Ended> => this.#run(payload, io);
    const well = ({ result: { ok }, isOthers }: Ended): boolean | null => {
      if (ok) this.#durations.push(performance.now() - began);
      if (this.#durations.length > REMEMBERED) this.#durations.shift();
      return isOthers ? null : ok;
    };
    return (await this.#stages().turn(this.#options.scopesOf(payload.agent), io.signal, run, well)).result;
  };

  #stages(): StagedAgents {
    if (this.#staged !== null) return this.#staged.agents;
    const { home } = this.#options;
    const register = new HaltRegister({ path: join(home, 'halt.db') });
    const agents = new StagedAgents({
      register,
      scope: 'mesh',
      scopes: ['global', 'mesh'],
      full: this.#spending.places,
      operator: () => openHome({ home, operatorSeed: join(home, 'operator.seed') }),
      durations: () => this.#durations,
    });
    this.#staged = { agents, register };
    return agents;
  }

  readonly #run: ActivityFunction<JobPayload, Ended> = async ({ job, agent, capability, text }, io) => {
    const { place, programs } = this.#options;
    const program = programs[capability];
    const refused = (answer: string): Ended => ({ result: { ok: false, answer, cost: null }, isOthers: true });
    if (program === undefined) return refused(`this mesh was started without a program for ${capability}`);
    const workspace = this.directoryOf(job);
    await mkdir(workspace, { recursive: true });
    const exec: Exec = (argv, wish) => io.exec(argv, { ...wish, cwd: place, label: `agent ${agent}, job ${job}` });
    const sandbox = (await detectSandbox()).mode;
    const task = { ...work.WITHOUT_GOAL, ...NO_TASK, id: `job-${job}`, title: text.trim(), text }; // equal ones are said once
    const given = { run: 'mesh', repository: place, task, fence: 1, workspace, failures: [], session: null, sandbox };
    const done = await this.#spending.run(program.name, io.signal, (budget) =>
      this.#agent({ ...given, agent: program, budget }, { ...io, exec }),
    );
    if (typeof done === 'string') return refused(done);
    const { exitCode, ended, over, tail, cost } = done;
    const ok = ended === 'exit' && exitCode === 0;
    const why = over !== undefined ? this.#spending.wordsOf(over) : ended === 'exit' ? `exited with code ${exitCode}` : ended;
    const isOthers = over !== undefined && over.scope !== 'attempt';
    return { result: { ok, answer: ok ? tail : `${why}: ${tail}`, cost }, isOthers };
  };

  /** The command of whoever started the mesh, as if typed there: the question is its input. */
  readonly #tell: ActivityFunction<TellPayload, JobResult> = async ({ job, person, text }, io) => {
    const { place, tell } = this.#options;
    if (tell === null) return { ok: true, answer: '', cost: null };
    const env: Record<string, string> = { SKEIN_PERSON: person, SKEIN_JOB: String(job) };
    for (const [name, value] of Object.entries(process.env)) if (value !== undefined) env[name] ??= value;
    const wish = { cwd: place, env, stdin: text, timeoutMs: TELL_MS, keepBytes: 2_000, outputBytesMax: 1e6 } as const;
    const done = await io.exec(['/bin/sh', '-c', tell], { ...wish, label: `notifying ${person} of job ${job}` });
    const ok = done.ended === 'exit' && done.exitCode === 0;
    const why = done.ended === 'exit' ? `the command exited with code ${done.exitCode}` : done.ended;
    return { ok, answer: ok ? '' : `${why}: ${done.stderr.toString().trim() || done.error}`, cost: null };
  };

  readonly #agent: ActivityFunction<work.AgentPayload, work.AgentResult> = agentActivity({
    environment: async (names, temp) => childEnv({ from: process.env, temp, port: await freePort(), passEnv: names }),
    loop: () => {
      const detector = new LoopDetector();
      return { feed: (line) => detector.push(line) !== null };
    },
    watch: () => Promise.resolve(() => Promise.resolve([])),
    prompt: ({ text }) => text,
    meter: (task, agent, budget) => this.#spending.meter.begin(task, agent, budget),
  });
}

/** `reasoning=claude`: the same programs as for `skein run`, each for a capability. */
export function programsFor(
  wishes: readonly string[],
  passEnv: readonly string[],
  from: Parameters<typeof resolveAgent>[1],
): Outcome<Programs> {
  const programs: Record<string, work.AgentSpec> = {};
  for (const wish of wishes) {
    const [, capability, spec] = /^([a-z][\w-]*)=(.+)$/s.exec(wish) ?? [];
    if (capability === undefined || spec === undefined)
      return refuse(
        'usage',
        `invalid --agent "${wish}": expected CAPABILITY=AGENT`,
        [],
        "skein mesh up --agent 'reasoning=./analyse.sh {task}'",
      );
    const found = resolveAgent({ name: capability, spec, args: [], passEnv, timeoutMs: null, attemptPrice: null }, from);
    if (!found.ok) return refuse('missing', found.what, [], found.next);
    programs[capability] = found.agent;
  }
  return { ok: true, value: programs };
}

const NO_TASK = { needs: [], claims: [], checks: [], agent: null, estimate: 0, given: true };
