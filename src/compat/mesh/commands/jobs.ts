/**
 * The mesh commands for *jobs*, which are long-running tasks: an external program that an agent runs, or a question that waits
 * for a person. The commands that put people on call for such questions are here too.
 *
 * In a reply, `says` has the output lines, `next` suggests a follow-up command, and `jobs` lists the jobs that the caller should
 * keep polling.
 */
import { HUMAN, type OnCallPerson, SKILLS } from '../core/index.ts';
import { jobLines, refused, formatClockTime } from '../format.ts';
import type { LiveMesh } from '../live-mesh.ts';
import type { Begun } from '../live/types.ts';
import type { Line, MeshCommandRequest, MeshCommandReply } from './types.ts';
import { operationReply } from './replies.ts';

export class JobCommands {
  readonly #mesh: LiveMesh;

  constructor(mesh: LiveMesh) {
    this.#mesh = mesh;
  }

  /** Builds the reply to an operation that has started jobs. */
  startedJobs(outcome: Begun): MeshCommandReply {
    const says = outcome.jobs.map(({ job, agent }) => ({
      text: `job ${job}: running on agent ${agent} (class ${this.#mesh.classOf(agent!)})`,
    }));
    return { ...operationReply(outcome, says), jobs: outcome.jobs.map(({ job }) => job) };
  }

  /**
   * Whether a task with this capability goes to a person. That is so if the capability belongs to the class of human agents, or a
   * person has on-call hours for it.
   */
  async isForPeople(capability: string): Promise<boolean> {
    const isNamed = (each: { readonly capability: string }): boolean => each.capability === capability;
    if (SKILLS[HUMAN]!.some(isNamed)) return true;
    return (await this.#mesh.people()).some(({ capabilities }) => capabilities.includes(capability));
  }

  async askPerson(text: string, capability: string, minutes?: number): Promise<MeshCommandReply> {
    const job = await this.#mesh.askPerson(text, capability, minutes);
    if (typeof job === 'string') return refused(job, `skein mesh on-call ann "mon-fri 9-17" --capability ${capability}`);
    const next = job.ended_at === null ? `skein mesh answer ${job.job} "yes"` : '';
    return { ok: true, says: jobLines([job], Date.now()), data: job, next, synthetic: false };
  }

  async list(): Promise<MeshCommandReply> {
    // The first argument of `jobs` selects open jobs only, and the second is a limit.
    const open = await this.#mesh.jobs(true, 100);
    const recent = await this.#mesh.jobs(false, 20);
    const people = await this.#mesh.people();
    const ended = recent.filter(({ ended_at: endedAt }) => endedAt !== null);
    const now = Date.now();
    const says: Line[] = [...jobLines([...open, ...ended], now), ...peopleLines(people, now)];
    const none = { text: 'no jobs, and no one is on call', tone: 'dim' } as const;
    return { ok: true, says: says.length === 0 ? [none] : says, data: { open, ended, people } };
  }

  async people(): Promise<MeshCommandReply> {
    const people = await this.#mesh.people();
    const none: Line[] = people.some(({ isOnCall }) => isOnCall) ? [] : [{ text: 'no one is on call now', tone: 'strong' }];
    return { ok: true, says: [...none, ...peopleLines(people, Date.now())], data: people };
  }

  /**
   * Shows one job. A job can be one stage of a pipeline, which passes a task from agent to agent. Once such a job has ended, the
   * reply also has the next stage's jobs or, if there are none, the pipeline's result.
   */
  async show(number: number): Promise<MeshCommandReply> {
    const job = await this.#mesh.job(number);
    if (job === null) return refused(`job ${number} does not exist`, 'skein mesh jobs');
    const hasEnded = job.ended_at !== null;
    const directoryText = job.agent === null ? '' : `output directory: ${this.#mesh.directoryOf(number)}`;
    const says: Line[] = [
      ...jobLines([job], Date.now()),
      ...(hasEnded
        ? job.answer.split('\n').map((text): Line => ({ text, tone: job.state === 'done' ? 'strong' : 'plain' }))
        : []),
      ...(hasEnded && directoryText !== '' ? [{ text: directoryText, tone: 'dim' } as const] : []),
    ];
    const next = hasEnded ? await this.#mesh.stageAfter(number) : null;
    if (next === null) return { ok: !hasEnded || job.state === 'done', says, data: job, ...(hasEnded ? {} : { jobs: [number] }) };
    if (next.jobs.length > 0) return { ok: true, says, data: job, jobs: next.jobs.map((each) => each.job) };
    return operationReply(next, [...says, ...next.result.answers.map(({ answer }): Line => ({ text: answer, tone: 'strong' }))]);
  }

  async answerJob({ verb, job = 0, text = '', name = 'operator' }: MeshCommandRequest): Promise<MeshCommandReply> {
    const done = (await (verb === 'cancel' ? this.#mesh.cancel(job) : this.#mesh.answer(job, text, name))) as {
      refused?: string;
    };
    if (done.refused !== undefined) return refused(done.refused, 'skein mesh jobs');
    return {
      ok: true,
      says: [{ text: `job ${job} ${verb === 'cancel' ? 'cancelled' : 'answered'}`, tone: 'strong' }],
      data: done,
    };
  }

  /**
   * Sets a person's on-call hours (`windows`), or removes them if there are none. `consents` are the capabilities whose requests
   * the person approves in advance.
   */
  async onCall({ name = '', windows = [], capability, consents = [] }: MeshCommandRequest): Promise<MeshCommandReply> {
    // `judgment` is the default capability of a person.
    const capabilities =
      capability === undefined ? ['judgment', ...consents] : [...new Set([...capability.split(','), ...consents])];
    const done = (await this.#mesh.onCall({ name, windows: [...windows], capabilities, consents: [...consents] })) as {
      refused?: string;
    };
    if (done.refused !== undefined) return refused(done.refused, 'skein mesh jobs');
    if (windows.length === 0) return { ok: true, says: [{ text: `${name} is off call`, tone: 'strong' }], data: done };
    const person = (await this.#mesh.people()).find((each) => each.name === name)!;
    const when = person.isOnCall ? 'on call now' : `on call from ${formatClockTime(person.next ?? 0)}`;
    const says: Line[] = [{ text: `${name} is ${when}, for ${capabilities.join(', ')}`, tone: 'strong' }];
    if (consents.length > 0) {
      says.push({ text: `requests for ${consents.join(', ')} are approved automatically`, tone: 'conflict' });
    }
    return { ok: true, says, data: person, next: `skein delegate "may we deploy?" --capability ${capabilities[0]}` };
  }
}

function peopleLines(people: readonly OnCallPerson[], now: number): readonly Line[] {
  return people.map(({ name, isOnCall, next, capabilities }) => ({
    text: `${name} is ${isOnCall ? 'on call' : `on call from ${formatClockTime(next ?? now)}`} for ${capabilities.join(', ')}`,
    tone: 'dim',
  }));
}
