/**
 * Connects a live run to the memory store. It answers the agents' recall requests, and stores
 * ("learns") three kinds of entries: notes that agents propose, lessons from failed checks, and
 * reviewers' reasons for rejecting or holding a change. An entry first waits in a file as
 * "pending", until the outcome of its attempt is known (pending-memories.ts).
 *
 * The run's actor is not involved. If the store fails or hangs, the run's summary gets a note, and
 * no task fails.
 */
import { existsSync, rmSync, writeFileSync } from 'node:fs';
import { type memory as contract, memoryGaps } from '../../../../core/contracts/index.ts';
import type { work } from '../../contracts/index.ts';
import { errorMessage } from '../../../../core/kernel/index.ts';
import { truncate, truncateAfter } from '../../../../core/kernel/truncate.ts';
import type {
  ActivityFunction,
  ControlAnswer,
  ControlRequest,
  Places,
} from '../../../../runtime/embedded/index.ts';
import { taskText } from '../io/command.ts';
import { memoriesText, type MemoryNote } from '../io/memory/access.ts';
import { PROPOSAL_CHARS_MAX, QUESTION_CHARS_MAX } from '../io/memory/tools.ts';
import { redactedNote } from '../../history/skills/redaction.ts';
import type { AgentMemory, RememberedMemory, RunView } from '../../types.ts';
import { learnLeftovers, learnPending, suppliedMemoryMarker } from './learn-pending.ts';
import { findLesson, generalLessons } from './lessons.ts';
import { addPending, isContinued, noteUse, readPending } from './pending-memories.ts';
import { isRelevant } from './relevant-notes.ts';
import { repositoryMemory } from './repository-memory.ts';

const PROPOSALS_MAX = 10; // per attempt
const TIMEOUT_MS = 20_000;
/**
 * Limits for the entries in a prompt and in a tool's answer: their number (`limit`), the characters
 * of one entry (`each`), and the characters in total (`all`).
 */
const PROMPT_LIMITS = { limit: 8, each: 1500, all: 6000 };
const ANSWER_LIMITS = { limit: 20, each: 16_384, all: 20_000 };
const CANDIDATES = 50; // recalled for a prompt, of which only the relevant ones are used

type Reviewer = ActivityFunction<work.ReviewerPayload, work.ReviewerResult>;

export interface SharedMemoryOptions {
  readonly places: Places;
  readonly repository: string;
  readonly run: string;
  readonly view: () => RunView | null;
  /** Hides the secrets that the run passes to its programs. */
  readonly mask: (text: string) => string;
  /** A memory store to use instead of the repository's, such as a fleet's. */
  readonly supplied: AgentMemory | undefined;
}

export class SharedMemory {
  readonly #options: SharedMemoryOptions;
  readonly #repositoryMemory: ReturnType<typeof repositoryMemory>;
  readonly #isOff = process.env['SKEIN_AGENT_MEMORY'] === 'off';
  readonly #remembered = new Map<string, RememberedMemory>();
  readonly #errorNotes = new Map<string, string>();
  readonly #usedIds = new Set<string>();
  #learning: Promise<unknown> = Promise.resolve();
  #proposing: Promise<ControlAnswer> = Promise.resolve({ ok: true });
  #otherRunsLearning: Promise<void> | null = null;
  #landedCount = -1;

  constructor(options: SharedMemoryOptions) {
    this.#options = options;
    this.#repositoryMemory = repositoryMemory(options.places.home);
    // Mark the run, so that a later session does not put its entries into the repository's store.
    if (options.supplied !== undefined) {
      writeFileSync(suppliedMemoryMarker(options.places, options.run), '');
    }
  }

  /**
   * Handles a memory request, and never rejects. The agent itself sends `recall` and `propose`. The
   * activity that runs the agent sends two more:
   * - `match` gets the entries for the task's prompt.
   * - `unreachable` reports that the agent's socket for memory requests could not be opened.
   */
  async answer(
    payload: work.AgentPayload,
    { verb, text, question }: ControlRequest,
  ): Promise<ControlAnswer> {
    if (this.#isOff) return { ok: false, detail: 'SKEIN_AGENT_MEMORY is off' };
    try {
      if (verb === 'match') {
        return {
          ok: true,
          found:
            (await this.#tolerate(
              'tasks started without memories',
              this.#recallForTask(payload),
            )) ?? [],
        };
      }
      if (verb === 'unreachable') {
        this.#errorNotes.set(verb, `memory: agents could not recall or propose: ${String(text)}`);
        return { ok: true };
      }
      if (verb === 'propose') {
        return await (this.#proposing = this.#proposing
          .catch(() => {})
          .then(() => this.#propose(payload, text)));
      }
      const checkedQuestion = checkedText('question', question, QUESTION_CHARS_MAX);
      const found = await withTimeout(this.#recall(payload, checkedQuestion, ANSWER_LIMITS));
      return { ok: true, found, text: memoriesText(found) || 'No memory matches.' };
    } catch (error) {
      return { ok: false, detail: errorMessage(error).toWellFormed() };
    }
  }

  /**
   * Saves a person's reason for rejecting a held change, as a pending entry. It is called before
   * the run receives the decision, so that a crash cannot lose the reason.
   */
  async beforeReview({ task: id, change, decision, comment, by }: work.Review): Promise<void> {
    const task = this.#options.view()?.tasks.find(({ spec }) => spec.id === id);
    const held = task?.state === 'held' ? task.attempts.at(-1) : undefined;
    if (decision === 'reject' && held?.change === change) {
      await this.#saveReviewReason(
        'rejection',
        task!.spec,
        held.fence,
        by.replace(/ <.*/s, ''),
        comment,
      );
    }
  }

  /**
   * Wraps the reviewer agent's activity, so that its reason for objecting to a change is stored.
   */
  withObjections(review: Reviewer): Reviewer {
    return async (payload, io) => {
      const result = await review(payload, io);
      const reason = result.hasVerdict === true ? result.hold : null;
      if (reason !== null) {
        await this.#saveReviewReason(
          'objection',
          payload.task,
          payload.fence,
          payload.agent.name,
          reason,
        );
      }
      void this.learn();
      return result;
    };
  }

  onChange({ run }: RunView): void {
    if (run.landed !== this.#landedCount) void this.learn();
    this.#landedCount = run.landed;
  }

  /** Stores the pending entries whose attempts have been decided. Never rejects. */
  async learn(): Promise<void> {
    const { places, run, view, supplied } = this.#options;
    // A fleet's run may be opened without the fleet's memory store, for example to deliver a
    // person's reply. The run's entries then stay pending until the fleet opens it again.
    if (this.#isOff || (supplied === undefined && existsSync(suppliedMemoryMarker(places, run)))) {
      return;
    }
    const onLearned = (one: RememberedMemory): void =>
      void this.#remembered.set(`${one.task} ${one.id}`, one);
    const what = 'not stored yet, and tried again later';
    const learning = this.#learning.then(() =>
      learnPending(places, run, supplied ?? this.#repositoryMemory, view, onLearned),
    );
    this.#learning = learning.catch(() => {});
    if ((await this.#tolerate(what, learning)) !== null) this.#errorNotes.delete(what);
  }

  async close(): Promise<void> {
    await this.learn();
    await withTimeout(
      Promise.allSettled([this.#otherRunsLearning, this.#repositoryMemory.close()]),
    ).catch(() => {});
  }

  /** Returns the view with the entries that this session stored, and notes on any errors. */
  addTo(view: RunView): RunView {
    const memory = {
      remembered: [...this.#remembered.values()],
      notes: [...this.#errorNotes.values()],
    };
    return memory.remembered.length + memory.notes.length === 0 ? view : { ...view, memory };
  }

  /**
   * Returns the entries that match an attempt's task. Pending entries are processed first, so that
   * they can be among the results.
   */
  async #recallForTask(payload: work.AgentPayload): Promise<MemoryNote[]> {
    const { places, repository, run, view } = this.#options;
    const task = view()?.tasks.find(({ spec }) => spec.id === payload.task.id);
    const earlier =
      task?.attempts.filter(
        ({ fence: attemptNumber, lane }) => attemptNumber < payload.fence && lane === undefined,
      ) ?? [];
    const isEarly =
      task?.attempts.some((attempt) => attempt.fence === payload.fence && attempt.isEarly) === true;
    const before = isEarly ? undefined : earlier.at(-1);
    // This attempt was meant to continue the previous one, but that attempt's edits no longer
    // apply, so it starts afresh. Drop the proposals that came with those edits.
    if (
      payload.continues === false &&
      before !== undefined &&
      before.change !== null &&
      isContinued(before)
    ) {
      for (const { kind, task: id, fence: attemptNumber, path } of readPending(places, run)) {
        if (kind === 'proposal' && id === payload.task.id && attemptNumber < payload.fence) {
          rmSync(path, { force: true });
        }
      }
    }
    if (before !== undefined && payload.role === undefined) await this.#saveLesson(before, payload);
    // `learnLeftovers` processes the pending entries that other runs left behind. It runs once.
    await Promise.all([
      this.learn(),
      (this.#otherRunsLearning ??= learnLeftovers(repository, run)),
    ]);
    // A reviewer's payload has the diff in place of the task's text.
    const spec = task?.spec ?? payload.task;
    const text = truncate([taskText(spec), ...spec.claims].join('\n'), QUESTION_CHARS_MAX, '');
    return this.#recall(payload, text, PROMPT_LIMITS, (why) => isRelevant(why, spec.title, text));
  }

  /**
   * Searches the store, and returns the entries that fit in `bounds`, with secrets masked.
   * `accepts` selects entries by the reason that they matched.
   */
  async #recall(
    { agent, role }: work.AgentPayload,
    text: string,
    bounds: typeof PROMPT_LIMITS,
    accepts?: (why: string) => boolean,
  ): Promise<MemoryNote[]> {
    const { places, run, mask, supplied } = this.#options;
    const { found: accepted, gaps } = await (supplied ?? this.#repositoryMemory).recall(
      { text, limit: accepts === undefined ? bounds.limit : CANDIDATES },
      memoryIdentity('coding', agent.name),
      accepts,
    );
    const found = accepted.slice(0, bounds.limit);
    const failure = memoryGaps.findFailedSearch({ gaps });
    if (failure !== undefined) throw new Error(failure);
    const general =
      bounds === PROMPT_LIMITS && role !== 'reviewer' ? await this.#generalLessons(agent) : [];
    const matches = [
      ...general,
      ...found.filter(({ id }) => !general.some((one) => one.id === id)),
    ].slice(0, bounds.limit);
    let charsLeft = bounds.all;
    const notes = matches.flatMap(
      ({ id, text: fullText, author, from = author, at }): MemoryNote[] => {
        const name = from.slice(from.indexOf('/') + 1).replaceAll(/[^!-~]/g, '-');
        const masked = mask(fullText);
        const shown = truncateAfter(masked, bounds.each, ' [cut: recall returns all of it]');
        // Skip an entry that does not fit. Also hide the coding agents' proposals from the reviewer
        // agent. Nobody has checked them, so they must not influence the review of later changes.
        if (shown.length > charsLeft || (role === 'reviewer' && name.startsWith('coding/'))) {
          return [];
        }
        charsLeft -= shown.length;
        return [
          {
            id,
            text: shown,
            author: name,
            date: new Date(Math.min(at, Date.now())).toISOString().slice(0, 10),
          },
        ];
      },
    );
    const newIds = notes.flatMap(({ id }) => (this.#usedIds.has(id) ? [] : id));
    noteUse(places, run, newIds);
    for (const id of newIds) this.#usedIds.add(id);
    return notes;
  }

  async #propose(
    { task, fence: attemptNumber, agent, role }: work.AgentPayload,
    given: unknown,
  ): Promise<ControlAnswer> {
    const { places, run } = this.#options;
    if (role === 'reviewer') {
      throw new Error(
        'a reviewer cannot propose memories; the reason in its verdict is remembered',
      );
    }
    const text = checkedText('text', given, PROPOSAL_CHARS_MAX);
    if (redactedNote(text) !== text) {
      throw new Error('the text looks as if it contains a secret: propose it without that value');
    }
    const pendingForAttempt = readPending(places, run).filter(
      (one) => one.task === task.id && one.fence === attemptNumber,
    );
    if (!pendingForAttempt.some((one) => one.text === text)) {
      if (pendingForAttempt.length >= PROPOSALS_MAX) {
        throw new Error(`an attempt can propose at most ${PROPOSALS_MAX} memories`);
      }
      await addPending(places, run, {
        kind: 'proposal',
        task: task.id,
        fence: attemptNumber,
        author: memoryIdentity('coding', agent.name),
        text,
      });
    }
    return { ok: true, text: 'Proposed. It is remembered if your change lands.' };
  }

  async #generalLessons(agent: work.AgentSpec): Promise<readonly contract.Remembered[]> {
    const { repository, supplied } = this.#options;
    return (
      await (supplied ?? this.#repositoryMemory).recall(
        generalLessons(repository),
        memoryIdentity('coding', agent.name),
      )
    ).found;
  }

  /**
   * Saves why a check rejected the attempt `failed`. Its author is that attempt's agent, whose code
   * influences the output.
   */
  async #saveLesson(
    failed: work.AttemptRecord,
    { task, fence: attemptNumber }: work.AgentPayload,
  ): Promise<void> {
    const { places, repository, run, mask } = this.#options;
    const lesson = findLesson(failed, task, repository, mask);
    if (
      lesson === null ||
      readPending(places, run).some((one) => one.task === task.id && one.text === lesson.text)
    ) {
      return;
    }
    const pending = {
      kind: 'lesson',
      task: task.id,
      fence: attemptNumber,
      author: memoryIdentity('coding', failed.agent),
      ...lesson,
    } as const;
    await this.#tolerate(
      'a lesson from a failed check was not kept',
      addPending(places, run, pending),
    );
  }

  async #saveReviewReason(
    kind: 'rejection' | 'objection',
    task: work.TaskSpec,
    attemptNumber: number,
    by: string,
    reason: string,
  ): Promise<void> {
    if (this.#isOff) return;
    const { places, run, mask } = this.#options;
    const text = redactedNote(
      mask(
        `${kind === 'rejection' ? 'Rejected' : 'Objection'} for "${truncate(task.title, 200, '')}": ${reason}`,
      ),
    );
    const pending = {
      kind,
      task: task.id,
      fence: attemptNumber,
      author: memoryIdentity('reviewer', by),
      text: text.trim().toWellFormed(),
    };
    await this.#tolerate("a reviewer's reason was not kept", addPending(places, run, pending));
  }

  /** Awaits an operation with a timeout. If it fails, records a note and returns null. */
  #tolerate<T>(consequence: string, operation: Promise<T>): Promise<T | null> {
    return withTimeout(operation).catch((error: unknown) => {
      this.#errorNotes.set(consequence, `memory: ${consequence}: ${errorMessage(error)}`);
      return null;
    });
  }
}

/**
 * Returns an agent's identity in the memory store. The role prefix prevents an agent from taking
 * the operator's name, and thereby the operator's rights.
 */
function memoryIdentity(role: 'coding' | 'reviewer', name: string): string {
  return `${role}/${
    name
      .normalize('NFKD')
      .replaceAll(/\p{M}/gu, '')
      .replaceAll(/[^\w.-]+/g, '-')
      .slice(0, 64) || '-'
  }`;
}

function checkedText(name: string, value: unknown, max: number): string {
  const text = typeof value === 'string' ? value.replaceAll('\0', '').trim().toWellFormed() : '';
  if (text === '' || text.length > max) {
    throw new Error(`the ${name} must have 1 to ${max} characters, and has ${text.length}`);
  }
  return text;
}

function withTimeout<T>(operation: Promise<T>): Promise<T> {
  const { promise: timeout, reject } = Promise.withResolvers<never>();
  const timer = setTimeout(
    () => reject(new Error(`the memory did not answer within ${TIMEOUT_MS / 1000} s`)),
    TIMEOUT_MS,
  );
  return Promise.race([operation, timeout]).finally(() => clearTimeout(timer));
}
