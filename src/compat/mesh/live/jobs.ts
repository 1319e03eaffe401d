/**
 * The delegated work of a running mesh:
 * - A *task* is a mesh operation that picks one agent by capability.
 * - If that capability has an external program (`parts.programs`), a *job* then runs the program for the agent.
 * - A *pipeline* is a series of tasks, its stages, each of which gets the previous answer.
 * - A question to a person on call is a job too.
 *
 * The job actor on the root host tracks the jobs.
 */
import { mesh } from '../../../core/contracts/index.ts';
import { InvalidOptionError, type Json } from '../../../core/kernel/index.ts';
import { type ActorAsker, actorAsker } from '../../../platform/ask.ts';
import { JOB_ACTOR, type Job, type JobQueries, type OnCallPerson } from '../core/index.ts';
import type { AskOptions, WorkOptions, Told, Begun } from './types.ts';
import { agentsIn } from './targets.ts';
import type { MeshParts } from './start.ts';
import type { Operations } from './operations.ts';
import { JOB_MINUTES } from './timing.ts';

const askJobs: ActorAsker<JobQueries> = actorAsker(JOB_ACTOR);

/** The most pipeline jobs whose next stage is remembered. */
const STAGES_KEPT = 1_000;
const PERSON_MINUTES = 60;
const TEXT_CHARS_MAX = 4_096;

export class Jobs {
  readonly #parts: MeshParts;
  readonly #operations: Operations;
  readonly #ask: (text: string, options: AskOptions & { readonly sample?: number }) => Promise<Told>;
  /** By job: the pipeline stage that starts when it is done. */
  readonly #stageAfter = new Map<number, Promise<Begun | null>>();

  constructor(
    parts: MeshParts,
    operations: Operations,
    ask: (text: string, options: AskOptions & { readonly sample?: number }) => Promise<Told>,
  ) {
    this.#parts = parts;
    this.#operations = operations;
    this.#ask = ask;
  }

  async delegate(
    text: string,
    { stages, ...options }: WorkOptions & { readonly stages?: readonly string[] } = {},
  ): Promise<Begun> {
    // A pipeline with an external program is driven from here, stage by stage, because it must wait for jobs. Any other pipeline
    // is a single operation.
    if (stages?.some((each) => this.#parts.programs.includes(each)) === true) {
      return this.#stage(checkJobText(text), '', stages, options);
    }
    if (stages !== undefined) {
      return { ...(await this.#operations.run('act', 'pipeline', { text }, { ...options, stages })), jobs: [] };
    }
    const capability = options.capability ?? this.#parts.programs[0];
    if (this.#hasProgram(capability)) checkJobText(text);
    const needs = capability === undefined ? {} : { capability };
    const outcome = await this.#operations.run('act', 'direct', { text }, { ...options, ...needs });
    return { ...outcome, jobs: await this.#startJobs(text, capability, outcome, options) };
  }

  async stageAfter(job: number): Promise<Begun | null> {
    return (await this.#stageAfter.get(job)) ?? null;
  }

  /** Picks a sample of agents by asking them, and then starts a job for each. */
  async consult(text: string, options: WorkOptions & { readonly sample?: number }): Promise<Begun> {
    if (this.#hasProgram(options.capability)) checkJobText(text);
    const outcome = await this.#ask(text, { sample: 1, ...options });
    return { ...outcome, jobs: await this.#startJobs(text, options.capability, outcome, options) };
  }

  askPerson(text: string, capability: string, minutes: number = PERSON_MINUTES): Promise<Job | string> {
    checkJobText(text);
    return this.#assign({ text, capability, scopes: [], answer_by: Date.now() + minutes * 60_000 });
  }

  alarm(detail: string): Promise<Job | string> {
    const limitMs = PERSON_MINUTES * 60_000;
    return this.#assign({
      text: shortenVisibly(detail),
      capability: 'judgment',
      everybody: true,
      scopes: [],
      answer_by: Date.now() + limitMs,
    });
  }

  /** Waits for the job and any later pipeline stages, and returns the final result. */
  async finished(job: number): Promise<Job> {
    const ended = await this.#waitForEnd(job);
    const next = await this.stageAfter(job);
    if (next === null) return ended;
    const { result, jobs } = next;
    if (jobs[0] !== undefined) return this.finished(jobs[0].job);
    return result.status === 'SUCCESS'
      ? { ...ended, answer: result.answers[0]?.answer ?? '' }
      : { ...ended, state: 'failed', answer: result.recommendation };
  }

  job(job: number): Promise<Job | null> {
    return askJobs(this.#parts.root, { ask: 'job', job });
  }

  jobs(open: boolean, limit: number): Promise<readonly Job[]> {
    return askJobs(this.#parts.root, { ask: 'jobs', open, limit });
  }

  people(): Promise<readonly OnCallPerson[]> {
    return askJobs(this.#parts.root, { ask: 'people', now: Date.now() });
  }

  /** Puts a person on call. Each person occupies one agent of class F, the class reserved for people. */
  async onCall(person: Omit<mesh.OnCall, 'agent' | 'offset_min'>): Promise<Json> {
    const people = await this.people();
    const own = people.find(({ name }) => name === person.name)?.agent;
    const freeAgents = agentsIn(this.#parts.places, 'class/F').filter(
      (candidate) => !people.some(({ agent }) => agent === candidate),
    );
    const agent = own ?? freeAgents[0];
    if (agent === undefined) return { refused: 'every class F slot is taken; add one with: skein mesh add 1 --class F' };
    return this.#parts.root.say(mesh.OnCallIntent, { ...person, agent, offset_min: offsetMinutes() });
  }

  answer(job: number, answer: string, by: string): Promise<Json> {
    return this.#parts.root.say(mesh.AnswerIntent, { job, answer, by });
  }

  cancel(job: number): Promise<Json> {
    return this.#parts.root.say(mesh.CancelIntent, { job });
  }

  /**
   * Runs the first of the given pipeline stages, and starts the next when its job is done. `before` is the previous stage's
   * answer.
   */
  async #stage(text: string, before: string, [capability, ...rest]: readonly string[], options: WorkOptions): Promise<Begun> {
    const whole = before === '' ? text : `${text}\n\n${before}`;
    const outcome = await this.delegate(this.#hasProgram(capability) ? shortenVisibly(whole) : whole, {
      ...options,
      capability: capability!,
    });
    if (rest.length === 0 || outcome.result.status !== 'SUCCESS') return outcome;
    const next = (answer: string): Promise<Begun> => this.#stage(text, `${capability} said:\n${answer}`, rest, options);
    const [job] = outcome.jobs;
    if (job === undefined) return next(outcome.result.answers[0]?.answer ?? '');
    const after = this.#waitForEnd(job.job).then(({ state, answer }) => (state === 'done' ? next(answer) : null));
    after.catch(() => {}); // reported through `stageAfter`
    this.#stageAfter.set(job.job, after);
    if (this.#stageAfter.size > STAGES_KEPT) this.#stageAfter.delete(this.#stageAfter.keys().next().value!);
    return outcome;
  }

  /** If the capability has an external program, starts a job for each agent that committed the operation (`picture.agents`). */
  async #startJobs(
    text: string,
    capability: string | undefined,
    { picture }: Told,
    { minutes = JOB_MINUTES, timeoutMs = minutes * 60_000 }: WorkOptions,
  ): Promise<readonly Job[]> {
    if (picture === null || capability === undefined || !this.#hasProgram(capability)) return [];
    const { clusterOf, sectorOf } = this.#parts.places.topology;
    const started: Job[] = [];
    for (const agent of picture.agents) {
      const cluster = clusterOf[agent]!;
      const scopes = [`agent/${agent}`, `cluster/${cluster}`, `sector/${sectorOf[cluster]!}`];
      const job = await this.#assign({ text, capability, agent, scopes, answer_by: Date.now() + timeoutMs });
      if (typeof job === 'string') continue;
      started.push(job);
      // Raise the agent's queue depth while the job runs. The next heartbeat reports that, so routing prefers other agents.
      const { depth } = this.#parts.hosts.columns;
      depth[agent]! += 1;
      void this.#parts.jobs.of(job.job).then(() => (depth[agent] = Math.max(0, depth[agent]! - 1)));
    }
    return started;
  }

  #hasProgram(capability: string | undefined): boolean {
    return capability !== undefined && this.#parts.programs.includes(capability);
  }

  async #assign(request: Omit<mesh.Assign, 'by' | 'offset_min'>): Promise<Job | string> {
    const assign = { ...request, by: 'operator', offset_min: offsetMinutes() };
    const done = (await this.#parts.root.say(mesh.AssignIntent, assign)) as
      | { readonly job: number }
      | { readonly refused: string };
    return 'refused' in done ? done.refused : (await this.job(done.job))!;
  }

  async #waitForEnd(job: number): Promise<Job> {
    const end = this.#parts.jobs.of(job);
    const current = await this.job(job);
    if (current === null) throw new InvalidOptionError(`job ${job} does not exist`);
    return current.ended_at === null ? end : current;
  }
}

function checkJobText(text: string): string {
  if (text.length <= TEXT_CHARS_MAX) return text;
  throw new InvalidOptionError(
    `the text of a job has ${text.length} characters, and the limit is ${TEXT_CHARS_MAX}: put it in a file, and name that`,
  );
}

/** For a text that the mesh has composed, so that no caller could shorten it. */
function shortenVisibly(text: string): string {
  const note = `... (shortened from ${text.length} characters)`;
  return text.length <= TEXT_CHARS_MAX ? text : text.slice(0, TEXT_CHARS_MAX - note.length).toWellFormed() + note;
}

/** Local time minus UTC, now. */
function offsetMinutes(): number {
  return -new Date().getTimezoneOffset();
}
