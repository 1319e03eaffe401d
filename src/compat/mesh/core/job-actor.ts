/**
 * The `mesh-jobs` actor, for work that takes minutes or longer. It tracks each job from assignment to its single answer. A job
 * either runs an agent's program or asks a person who is on call. A program runs as an activity, so the policy gate, halts and
 * crash recovery apply to it. If a person has not answered after half of the remaining time, the next one is asked too. Stores
 * the tables `job` and `person`.
 *
 *   assign ─▶ running (a program) ───────────────────────────────▶ done · failed · cancelled · expired
 *          └▶ waiting for an on-call window ─▶ asked ─ answer ─▶ done, or expired without an answer in time
 */
import { mesh } from '../../../core/contracts/index.ts';
import type { Json, Millis } from '../../../core/kernel/index.ts';
import { type AnswerTo, type QuestionOf, dispatchQuery } from '../../../core/kernel/queries.ts';
import type { Context, Effects, ActivityOutcome, Actor, ActorInput, StoredRecord } from '../../../core/ports/index.ts';
import type { Contract } from '../../../core/protocol/index.ts';
import { isOnCall, nextOnCall } from './on-call.ts';

export const JOB_ACTOR = 'mesh-jobs';
export const JOB_ACTIVITY = 'mesh-jobs.run';
export const NOTIFY_ACTIVITY = 'mesh-jobs.tell';
const OPEN_MAX = 4_096;
const ENDED_KEPT = 1_000;
const NOTIFY_MS = 30_000;
/** Grace period after a job's deadline, so that a program that is being stopped can report its outcome. */
const OUTCOME_GRACE_MS = 60_000;
const ANSWER_CHARS_MAX = 4_000;

export interface Job {
  readonly job: number;
  readonly text: string;
  readonly capability: string;
  readonly state: 'running' | 'waiting' | 'asked' | 'done' | 'failed' | 'expired' | 'cancelled';
  /** The agent whose program runs the job, or null if the job is for a person. */
  readonly agent: number | null;
  /** Whether to ask all on-call people at once. */
  readonly everybody: boolean;
  /** The people who were asked, in order. */
  readonly asked: readonly string[];
  readonly at: Millis;
  /** The deadline. `at` is when the job was assigned. */
  readonly answer_by: Millis;
  readonly ended_at: Millis | null;
  /** The answer. In the state `asked`, it holds the error if a person could not be notified. */
  readonly answer: string;
  /** The person or agent that answered. */
  readonly by: string;
  /** In millionths of the currency unit, or null if unknown. */
  readonly cost: number | null;
}

/** The payload of the activity that runs an agent's program. */
export interface JobPayload {
  readonly job: number;
  readonly agent: number;
  readonly capability: string;
  readonly text: string;
}
/** The payload of the activity that notifies a person of a question. */
export interface NotifyPayload {
  readonly job: number;
  readonly person: string;
  readonly text: string;
}
export interface JobResult {
  readonly ok: boolean;
  readonly answer: string;
  readonly cost: number | null;
}

export interface JobQueries {
  job(question: { job: number }): Job | null;
  /** Lists jobs, newest first. */
  jobs(question: { open: boolean; limit: number }): readonly Job[];
  people(question: { now: Millis }): readonly OnCallPerson[];
}

export type OnCallPerson = mesh.OnCall & { readonly isOnCall: boolean; readonly next: Millis | null };

export class JobActor implements Actor<ActorInput, QuestionOf<JobQueries>, AnswerTo<JobQueries>> {
  readonly name: string = JOB_ACTOR;
  readonly recordVersion = 1;
  readonly contracts: readonly Contract[] = [mesh.OnCallIntent, mesh.AssignIntent, mesh.AnswerIntent, mesh.CancelIntent];
  readonly #jobs = new Map<number, Job>();
  readonly #people = new Map<string, mesh.OnCall>();
  #openCount = 0;

  load(records: Iterable<StoredRecord>, now: Millis, out: Effects): void {
    for (const { table, value } of records) {
      if (table === 'person') this.#people.set((value as mesh.OnCall).name, value as mesh.OnCall);
      else this.#jobs.set((value as unknown as Job).job, value as unknown as Job);
    }
    for (const job of this.#jobs.values()) {
      if (job.ended_at !== null) continue;
      this.#openCount += 1;
      // A job for a person is checked at once. A job for a program gets a timeout instead. Its outcome normally arrives as an
      // activity result, but never does if the mesh was restored from a backup.
      out.timer(jobKey(job), job.agent === null ? now : job.answer_by + OUTCOME_GRACE_MS);
    }
  }

  handle(input: ActorInput, { now }: Context, out: Effects): void {
    if (input.kind === 'timer') return this.#advance(this.#jobs.get(parseJobNumber(input.key)), now, out);
    if (input.kind === 'activity' && input.key.startsWith('tell/')) return this.#onNotified(input.key, input.outcome, out);
    if (input.kind === 'activity') {
      return this.#onProgramEnded(this.#jobs.get(parseJobNumber(input.key)), input.outcome, now, out);
    }
    const { type, data } = input.envelope;
    switch (type) {
      case mesh.OnCallIntent.type:
        return this.#setOnCall(data as mesh.OnCall, now, out);
      case mesh.AssignIntent.type:
        return this.#assign(data as mesh.Assign, now, out);
      case mesh.AnswerIntent.type: {
        const { job: number, answer, by } = data as mesh.Answer;
        const job = this.#jobs.get(number);
        if (job === undefined || job.agent !== null || job.ended_at !== null) {
          return out.answer({
            refused: job === undefined ? `job ${number} does not exist` : `job ${number} is not waiting for a person's answer`,
          });
        }
        this.#end(job, 'done', answer, by, now, out);
        return out.answer({ job: number });
      }
      case mesh.CancelIntent.type: {
        const job = this.#jobs.get((data as { job: number }).job);
        if (job === undefined || job.ended_at !== null) {
          return out.answer({ refused: 'the job has already ended or does not exist' });
        }
        if (job.agent !== null) out.cancel(jobKey(job)); // the activity's outcome ends the job
        else this.#end(job, 'cancelled', 'cancelled', '', now, out);
        return out.answer({ job: job.job });
      }
    }
  }

  query<Name extends keyof JobQueries>(question: QuestionOf<JobQueries, Name>): AnswerTo<JobQueries, Name> {
    return dispatchQuery<JobQueries, Name>(question.ask, question, {
      job: ({ job }) => this.#jobs.get(job) ?? null,
      jobs: ({ open, limit }) =>
        [...this.#jobs.values()]
          .filter(({ ended_at: endedAt }) => !open || endedAt === null)
          .slice(-limit)
          .toReversed(),
      people: ({ now }) =>
        [...this.#people.values()].map((person) => {
          const next = nextOnCall(person, now);
          return { ...person, isOnCall: isOnCall(person, now), next: next === Infinity ? null : next };
        }),
    });
  }

  #setOnCall(person: mesh.OnCall, now: Millis, out: Effects): void {
    const isOff = person.windows.length === 0;
    if (isOff) this.#people.delete(person.name);
    else this.#people.set(person.name, person);
    out.put('person', person.name, isOff ? null : person);
    out.answer({ name: person.name, people: this.#people.size });
    for (const job of this.#jobs.values()) if (job.state === 'waiting') this.#advance(job, now, out);
  }

  #assign(request: mesh.Assign, now: Millis, out: Effects): void {
    const { text, capability, agent = null, everybody = false, scopes, answer_by: answerBy } = request;
    if (this.#openCount >= OPEN_MAX) return out.answer({ refused: `${OPEN_MAX} jobs are already open; see: skein mesh jobs` });
    // An actor knows no time zones, so each request supplies the current UTC offset. Apply it to everyone's on-call hours.
    for (const [name, person] of this.#people) this.#people.set(name, { ...person, offset_min: request.offset_min });
    const number = (this.#jobs.size === 0 ? 0 : Math.max(...this.#jobs.keys())) + 1;
    const job: Job = {
      job: number,
      text,
      capability,
      state: agent === null ? 'waiting' : 'running',
      agent,
      everybody,
      asked: [],
      at: now,
      answer_by: answerBy,
      ended_at: null,
      answer: '',
      by: '',
      cost: null,
    };
    if (agent === null && this.#nextPerson(job, now).at >= answerBy) {
      return out.answer({ refused: `no one is on call for ${capability} before the deadline` });
    }
    this.#openCount += 1;
    if (agent === null) {
      this.#advance(job, now, out);
    } else {
      this.#put(job, out);
      const payload: JobPayload = { job: number, agent, capability, text };
      const times = { fence: 1, attempt: 1, deadline: answerBy } as const;
      // `once` makes the activity at-most-once: after a crash, its outcome is `unknown`.
      out.perform(jobKey(job), { name: JOB_ACTIVITY, kind: 'once', payload, ...times, scopes });
    }
    out.answer({ job: number });
  }

  /**
   * Returns the next person to ask, and when. It picks whoever is on call first, and on a tie the one with the fewest open
   * questions. `at` is Infinity if no one is left.
   */
  #nextPerson({ capability, asked }: Job, now: Millis): { readonly person: mesh.OnCall | null; readonly at: Millis } {
    let person = null as mesh.OnCall | null;
    let at = Infinity;
    let fewestQuestions = Infinity;
    for (const each of this.#people.values()) {
      if (asked.includes(each.name) || !each.capabilities.includes(capability)) continue;
      const from = isOnCall(each, now) ? now : nextOnCall(each, now);
      const openQuestions = [...this.#jobs.values()].filter(
        (job) => job.state === 'asked' && job.asked.includes(each.name),
      ).length;
      if (from < at || (from === at && openQuestions < fewestQuestions)) {
        person = each;
        at = from;
        fewestQuestions = openQuestions;
      }
    }
    return { person, at };
  }

  /** Expires an overdue job, or asks the next person and sets the timer for the following check. */
  #advance(job: Job | undefined, now: Millis, out: Effects): void {
    if (job === undefined || job.ended_at !== null) return;
    // A program's job gets here only through the timeout that `load` sets.
    if (job.agent !== null) return this.#end(job, 'expired', 'the job did not report a result', '', now, out);
    const { answer_by: answerBy } = job;
    if (now >= answerBy) {
      const reason = job.asked.length === 0 ? 'no one was on call' : `${job.asked.join(', ')} did not answer`;
      return this.#end(job, 'expired', `${reason} in time`, '', now, out);
    }
    const { person, at } = this.#nextPerson(job, now);
    if (person === null || at > now) {
      this.#put(job, out);
      return out.timer(jobKey(job), Math.min(at, answerBy));
    }
    const asked: Job = { ...job, state: 'asked', asked: [...job.asked, person.name] };
    // The person has approved requests for this capability in advance, so the answer is yes without asking.
    if (person.consents.includes(job.capability)) {
      return this.#end(asked, 'done', 'yes', `${person.name} (approved in advance)`, now, out);
    }
    this.#put(asked, out);
    // Ask the next person at once with `everybody`, and otherwise after half of the remaining time.
    out.timer(jobKey(job), job.everybody ? now : Math.ceil(now + (answerBy - now) / 2));
    const payload: NotifyPayload = { job: job.job, person: person.name, text: job.text };
    const times = { fence: 1, attempt: 1, deadline: now + NOTIFY_MS } as const;
    out.perform(`tell/${job.job}/${person.name}`, { name: NOTIFY_ACTIVITY, kind: 'once', payload, ...times, scopes: [] });
  }

  /** Handles the outcome of a notification. A failure is recorded in the job, so that it is visible. */
  #onNotified(key: string, outcome: ActivityOutcome, out: Effects): void {
    const [, number, person] = key.split('/') as [string, string, string];
    const job = this.#jobs.get(Number(number));
    const { ok, answer } = outcome.status === 'done' ? (outcome.value as JobResult) : { ok: false, answer: outcome.status };
    if (!ok && job?.state === 'asked') this.#put({ ...job, answer: `could not notify ${person}: ${answer.slice(0, 500)}` }, out);
  }

  #onProgramEnded(job: Job | undefined, outcome: ActivityOutcome, now: Millis, out: Effects): void {
    if (job === undefined || job.ended_at !== null) return;
    const by = `agent/${job.agent}`;
    switch (outcome.status) {
      case 'done': {
        const { ok, answer, cost } = outcome.value as JobResult;
        return this.#end({ ...job, cost }, ok ? 'done' : 'failed', answer, by, now, out);
      }
      case 'unknown':
        return this.#end(
          job,
          'failed',
          'the mesh stopped while the job was running; check its output directory before you retry',
          by,
          now,
          out,
        );
      case 'refused':
        return this.#end(job, 'failed', outcome.refusal.detail, by, now, out);
      case 'cancelled':
        return this.#end(job, 'cancelled', 'the program was stopped: halted, cancelled, or its agent was killed', by, now, out);
      case 'failed':
        return this.#end(job, 'failed', outcome.detail, by, now, out);
      case 'timed-out':
        return this.#end(job, 'expired', 'the program exceeded its time limit', by, now, out);
    }
  }

  /** Ends a job, records that in the ledger without its texts, and drops the oldest ended job beyond `ENDED_KEPT`. */
  #end(job: Job, state: Job['state'], answer: string, by: string, now: Millis, out: Effects): void {
    const note = answer.length > ANSWER_CHARS_MAX ? `\n[${answer.length - ANSWER_CHARS_MAX} more characters were not kept]` : '';
    const ended: Job = { ...job, state, answer: answer.slice(0, ANSWER_CHARS_MAX) + note, by, ended_at: now };
    this.#openCount -= 1;
    this.#put(ended, out);
    out.timer(jobKey(job), null);
    const { text: _, answer: __, ...summary } = ended;
    out.audit({ kind: 'decision', body: summary });
    if (this.#jobs.size - this.#openCount > ENDED_KEPT) {
      for (const old of this.#jobs.values()) {
        if (old.ended_at === null) continue;
        this.#jobs.delete(old.job);
        out.put('job', jobRecordKey(old), null);
        break;
      }
    }
  }

  #put(job: Job, out: Effects): void {
    this.#jobs.set(job.job, job);
    out.put('job', jobRecordKey(job), job as unknown as Json);
  }
}

const jobKey = ({ job }: Job): string => `job/${job}`;
const parseJobNumber = (key: string): number => Number(key.slice('job/'.length));
const jobRecordKey = ({ job }: Job): string => String(job).padStart(12, '0');
