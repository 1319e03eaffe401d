/**
 * Has an agent draft a task file from a specification, in a private clone. The errors of an invalid draft are sent back to the
 * agent for another attempt. Only the draft leaves the clone, and it is kept in the state directory until the task file is
 * written.
 *
 * Drafting is an "unrecorded run": it calls a run's activities directly, without an actor or stored records. Expected failures
 * are returned as a `Problem`, with a message (`what`), advice to the user (`next`) and one of these kinds:
 *
 * - `policy`: a halt, a limit or an interruption.
 * - `missing`: the environment lacks something.
 * - `refused`: no draft was valid.
 */
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { work } from '../../../../core/contracts/index.ts';
import { watchRun } from '../../../../platform/halt/halt-watch.ts';
import type { Problem } from '../../../../platform/types.ts';
import { awakeNow } from '../../../../runtime/embedded/awake-clock.ts';
import {
  ActivityError,
  type ActivityIo,
  InterruptedError,
  createStateDirectory,
  repositoryPlaces,
} from '../../../../runtime/embedded/index.ts';
import { writeAtomic } from '../../../../runtime/embedded/atomic-file.ts';
import { agentScopes } from '../../agents/core/halted-agents.ts';
import { describeAgentFailure } from '../../core/outcomes.ts';
import { describeRefusal, RateLimits } from '../../agents/core/rate-limits.ts';
import type { Prepared } from '../../types.ts';
import { removeOrphanedRuns, removeUnrecordedRun } from '../../workspace/unrecorded-run-files.ts';
import { openUnrecordedRun, type UnrecordedRun } from '../../unrecorded-run.ts';
import { PassedSecrets } from '../../workspace/passed-secrets.ts';
import { type Output, readDraft, type Spec, writeOutput } from './files.ts';
import { draftFileName, draftingText, validateDraft, SPEC_FILE, type Verdict } from './instructions.ts';
import { StandaloneSpending } from '../../plan/standalone-spending.ts';
import type { DraftOptions, PlanDraft } from './types.ts';
import { priceNotes } from '../../../../shared/agents/cost/price-notes.ts';

/** The prefix of the name that drafting uses in place of a run number. */
export const DRAFT_PREFIX = 'draft-';

export interface DraftJob extends Pick<DraftOptions, 'signal' | 'onAttempt'> {
  readonly run: string;
  /** A prepared run with one agent and one task, whose text is replaced by the drafting instructions. */
  readonly prepared: Prepared['spec'];
  readonly spec: Spec;
  readonly output: Output;
}

/** A draft that passed validation, with its text. In this file, a `Verdict` is the result of validating a draft. */
type ValidDraft = Verdict & { readonly ok: true; readonly text: string };

export function draftWithAgent(job: DraftJob): Promise<PlanDraft> {
  return new Drafting(job).run();
}

class Drafting {
  readonly #job: DraftJob;
  readonly #agent: work.AgentSpec;
  readonly #spending: StandaloneSpending;
  readonly #deadline: number;
  readonly #draftPath: string;
  readonly #abort = new AbortController();
  /** Why no further attempt may start. */
  #stopReason: Problem | null = null;
  #attempts = 0;
  /** Whether a copy of a draft has been saved at `#draftPath`. */
  #hasSavedDraft = false;

  constructor(job: DraftJob) {
    const { run, prepared, output } = job;
    const places = repositoryPlaces(prepared.repository);
    this.#job = job;
    this.#agent = prepared.agents[0]!;
    this.#spending = new StandaloneSpending(run, 'the draft', this.#agent, prepared.limits, places);
    const agentWallTime = prepared.limits.agents?.find(({ name }) => name === this.#agent.name)?.wallTime ?? Infinity;
    this.#deadline = awakeNow() + Math.min(prepared.limits.wallTime, agentWallTime);
    this.#draftPath = join(places.home, 'drafts', `${run}.${output.format}`);
  }

  async run(): Promise<PlanDraft> {
    const ended = await this.#runSupervised();
    const problem = 'kind' in ended ? ended : await this.#writeTaskFile(ended.text);
    const valid = problem === null ? (ended as ValidDraft) : null;
    const { spent, unknown, tokens, priceNote } = this.#spending;
    return {
      problem,
      file: valid === null ? null : this.#job.output.path,
      kept: valid === null && this.#hasSavedDraft ? this.#draftPath : null,
      tasks: valid?.tasks.map(({ id, title, needs, claims, checks }) => ({ id, title, needs, claims, checks })) ?? [],
      notes: [...(valid?.notes ?? []), ...(priceNote === undefined ? priceNotes([this.#agent], process.env) : [priceNote])],
      agent: this.#agent.name,
      attempts: this.#attempts,
      cost: { spent, unknown, ...(this.#spending.isEstimate ? { isEstimate: true as const } : {}) },
      tokens,
    };
  }

  /** Opens the unrecorded run, watches for halts and for the caller's abort signal, makes the attempts, and cleans up. */
  async #runSupervised(): Promise<ValidDraft | Problem> {
    const { run, prepared, signal } = this.#job;
    const { repository, limits, passEnv, access, agents } = prepared;
    const places = repositoryPlaces(repository);
    const scopes = [...(prepared.scopes ?? []), ...agentScopes(this.#agent)];

    const stop = async (what: string, isImmediate: boolean, next: string): Promise<void> => {
      this.#stopReason ??= { kind: 'policy', what, details: [], next };
      if (isImmediate) this.#abort.abort();
    };
    const interrupt = (): void => void stop('drafting was interrupted', true, 'repeat the command to start again');

    createStateDirectory(places.home);
    await removeOrphanedRuns(repository, DRAFT_PREFIX);
    const watching = watchRun(places.haltRecord, run, [`run/${run}`, ...scopes], {
      drain: (why) => stop(`drafting was stopped: ${why}`, false, 'skein halt --list'),
      kill: (why) => stop(`drafting was stopped: ${why}`, true, 'skein halt --list'),
      hold: async () => {}, // this callback pauses some of a run's agents, and drafting has just one
    });
    signal?.addEventListener('abort', interrupt);
    if (signal?.aborted === true) interrupt();

    const { onUsage } = this.#spending;
    let host: UnrecordedRun | null = null;
    try {
      host = await openUnrecordedRun(repository, run, { limits, passEnv, access, agents, scopes, onUsage });
      return await this.#attemptUntilValid(host);
    } catch (error) {
      const isExpected = error instanceof ActivityError || error instanceof InterruptedError || 'code' in Object(error);
      if (this.#stopReason === null && !isExpected) throw error;
      // The process supervisor may kill the agent for a halt before this process sees that halt and sets `#stopReason`. The result
      // is an `InterruptedError`, which is therefore reported like a halt.
      const kind = error instanceof InterruptedError ? 'policy' : 'missing';
      return (
        this.#stopReason ?? { kind, what: (error as Error).message, details: [], next: 'fix the cause, then repeat the command' }
      );
    } finally {
      signal?.removeEventListener('abort', interrupt);
      await watching.close();
      await host?.close();
      await this.#spending.close();
      await removeUnrecordedRun(repository, run);
    }
  }

  /** Creates the clone, and runs the agent until its draft is valid or a limit is reached. `table` has the activities by name. */
  async #attemptUntilValid({ table, io: shared }: UnrecordedRun): Promise<ValidDraft | Problem> {
    const { run, prepared, spec, output, onAttempt } = this.#job;
    const { repository, base, sandbox, limits } = prepared;
    const io: ActivityIo = { ...shared, signal: this.#abort.signal, idempotencyKey: run };
    const name = draftFileName(output.format);
    const text = draftingText(spec.text, output.format, prepared.checks.map(({ command }) => command)); // prettier-ignore
    const task: work.TaskSpec = { ...prepared.tasks[0]!, text, claims: [name] };

    const { path: workspace } = await table['work.workspace'](
      { run, repository, task: task.id, fence: 1, base, from: null, setup: null, sandbox },
      io,
    );

    // Remove the draft and specification paths first, because the repository may have files or links with the same names.
    await Promise.all([name, SPEC_FILE].map((file) => rm(join(workspace, file), { recursive: true, force: true })));
    await writeFile(join(workspace, SPEC_FILE), spec.text);

    const rateLimits = new RateLimits();
    const failures: string[] = [];
    let errors: readonly string[] = [];
    // The id of the agent program's own conversation, which the next attempt resumes.
    let session: string | null = null;
    while (failures.length < limits.attemptsMax) {
      // What the next attempt may spend, or a problem if a limit is used up.
      const budget = this.#spending.allot();
      const stopped = this.#stopReason ?? this.#timeProblem() ?? (budget.ok ? null : budget.problem);
      if (stopped !== null || !budget.ok) return { ...stopped!, details: errors };

      const fence = (this.#attempts += 1);
      onAttempt?.(fence, errors);
      const agent = {
        ...this.#agent,
        timeout: Math.max(1, Math.min(this.#agent.timeout, Math.floor(this.#deadline - awakeNow()))),
      };
      const payload: work.AgentPayload = {
        run,
        repository,
        task,
        fence,
        agent,
        workspace,
        failures,
        session,
        budget: budget.value,
        sandbox,
      };

      const result = await this.#spending
        .chargeFor(() => table['work.agent'](payload, io))
        .catch(async (error: unknown) => {
          await this.#validateDraft(join(workspace, name)); // saves what an interrupted agent has written
          throw error;
        });
      session = result.session;
      const verdict = await this.#validateDraft(join(workspace, name));
      const fatal = this.#fatalProblem(result);
      if (fatal !== null) return fatal;

      // The model provider rate-limited the agent. Wait and try again, without counting a failed attempt.
      if (result.provider !== undefined) {
        const until = rateLimits.recordRateLimit(agent.name, result.provider.retryAfterMs, Math.floor(awakeNow())) ?? Infinity;
        if (until >= this.#deadline) return providerProblem(agent.name, result.provider);
        await sleep(until - awakeNow(), undefined, { signal: io.signal });
        continue;
      }

      // Do not accept the draft of an agent that failed, because it may be valid and yet incomplete.
      const failure = describeAgentFailure(result, run).split('\n')[0]!;
      if (failure === '' && verdict.ok) return verdict;
      errors = verdict.ok || failure !== '' ? [failure] : verdict.errors;
      failures.push(errors.join('\n'));
      if (!this.#hasSavedDraft && failure === '' && result.said !== undefined) {
        errors = [...errors, `the agent said: ${result.said}`];
      }
    }

    const what = `agent ${this.#agent.name} produced no valid task list in ${failures.length} attempt${failures.length === 1 ? '' : 's'}`;
    const next = this.#hasSavedDraft
      ? 'correct the draft and check it with skein plan, or try another agent'
      : 'try again, or try another agent';
    return { ...(this.#stopReason ?? this.#timeProblem() ?? { kind: 'refused', what, next }), details: errors };
  }

  /** Validates the draft, and saves a copy whether or not it is valid. */
  async #validateDraft(path: string): Promise<ValidDraft | (Verdict & { readonly ok: false })> {
    const draft = await readDraft(path);
    if ('error' in draft) return { ok: false, errors: [draft.error] };
    const { passEnv, agents } = this.#job.prepared;
    const secrets = new PassedSecrets(passEnv, agents);
    await secrets.excuseWordsOf(this.#job.prepared);
    const text = secrets.mask(draft.text);
    await mkdir(dirname(this.#draftPath), { recursive: true });
    await writeAtomic(this.#draftPath, text);
    this.#hasSavedDraft = true;
    if (text !== draft.text) return { ok: false, errors: ['the draft contains a secret from the environment; remove it'] };
    const verdict = await validateDraft(text, this.#job.output.format);
    return verdict.ok ? { ...verdict, text } : verdict;
  }

  /**
   * Returns a problem that another attempt would not fix, or null. In the agent's result:
   * - `touched` lists the changes that were detected in the user's repository.
   * - `over` is the limit that the agent exceeded.
   * - `provider` is set if the model provider refused the agent's requests.
   */
  #fatalProblem({ touched, over, provider }: work.AgentResult): Problem | null {
    const { name } = this.#agent;
    if (touched.length > 0) {
      const what = `the repository was changed while agent ${name} ran without the full sandbox`;
      return {
        kind: 'policy',
        what,
        details: [...touched],
        next: 'inspect these changes; skein doctor shows the state of the sandbox',
      };
    }
    if (this.#abort.signal.aborted) return this.#stopReason;
    if (over !== undefined) return { kind: 'policy', what: this.#spending.describeLimit(over), details: [], next: '' };
    return provider === undefined || provider.kind === 'rate-limit' ? null : providerProblem(name, provider);
  }

  #timeProblem(): Problem | null {
    if (awakeNow() < this.#deadline) return null;
    return {
      kind: 'policy',
      what: 'drafting reached its time limit',
      details: [],
      next: 'repeat the command with a higher --max-minutes',
    };
  }

  /** Writes the valid draft to the task file, and removes the saved copy. */
  async #writeTaskFile(text: string): Promise<Problem | null> {
    try {
      await writeOutput(this.#job.output, text);
    } catch (error) {
      const what = `the draft is valid, but the task file cannot be written: ${(error as Error).message}`;
      return { kind: 'missing', what, details: [], next: 'copy the kept draft to where you want it' };
    }
    await rm(this.#draftPath, { force: true });
    return null;
  }
}

function providerProblem(agent: string, refusal: work.ProviderRefusal): Problem {
  return {
    kind: refusal.kind === 'login' ? 'missing' : 'policy',
    what: describeRefusal(agent, refusal),
    details: refusal.resetsAt === undefined ? [] : [`the limit resets at ${new Date(refusal.resetsAt).toISOString()}`],
    next: 'fix the cause, then repeat the command',
  };
}
