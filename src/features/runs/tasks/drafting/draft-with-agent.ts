/**
 * Has an agent write one file in a private clone, such as a task file or a repaired job. The errors
 * of an invalid draft are sent back to the agent for another attempt. Only the draft leaves the
 * clone.
 *
 * Drafting is an "unrecorded run": it calls a run's activities directly, without an actor or stored
 * records. Expected failures are returned as a `Problem`, with a message (`what`), advice to the
 * user (`next`) and one of these kinds:
 *
 * - `policy`: a halt, a limit or an interruption.
 * - `missing`: the environment lacks something.
 * - `refused`: no draft was valid.
 */
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { work } from '../../contracts/index.ts';
import type { Outcome, Problem } from '../../../../platform/types.ts';
import { awakeNow } from '../../../../runtime/embedded/awake-clock.ts';
import { repositoryPlaces } from '../../../../runtime/embedded/index.ts';
import { agentScopes } from '../../agents/core/halted-agents.ts';
import { describeAgentFailure } from '../../core/outcomes.ts';
import { describeRefusal, RateLimits } from '../../agents/core/rate-limits.ts';
import type { Prepared } from '../../types.ts';
import { type SupervisedRun, withSupervisedRun } from '../../workspace/supervised-run.ts';
import { PassedSecrets } from '../../workspace/passed-secrets.ts';
import { readDraft } from './files.ts';
import { StandaloneSpending } from '../../plan/standalone-spending.ts';
import type { DraftOptions, PlanDraft } from './types.ts';
import { priceNotes } from '../../agents/io/cost/price-notes.ts';

export interface DraftJob<T> extends Pick<DraftOptions, 'signal' | 'onAttempt'> {
  readonly run: string;
  /**
   * A prepared run with one agent and one task, whose text is replaced by that of the assignment.
   */
  readonly prepared: Prepared['spec'];
  readonly assignment: Assignment<T>;
}

export interface Assignment<T> {
  /** The words for messages, such as `the draft`, `drafting` and `valid task list`. */
  readonly subject: string;
  readonly activity: string;
  readonly wanted: string;
  /** The agent's instructions, and the name of the file that they ask for. */
  readonly text: string;
  readonly file: string;
  /** The texts of the files that the clone gets, by name. */
  readonly inputs: Readonly<Record<string, string>>;
  /** Gets every draft, also an invalid one or that of an interrupted agent. */
  readonly save?: (text: string) => Promise<void>;
  /** Errors lead to another attempt, and a problem ends the work. */
  readonly validate: (text: string) => Promise<{ readonly value: T } | Invalid | Problem>;
}

export interface Drafted<T> extends Pick<
  PlanDraft,
  'notes' | 'agent' | 'attempts' | 'cost' | 'tokens'
> {
  readonly outcome: Outcome<T>;
}

interface Invalid {
  readonly errors: readonly string[];
}

export function draftWithAgent<T>(job: DraftJob<T>): Promise<Drafted<T>> {
  return new Drafting(job).run();
}

class Drafting<T> {
  readonly #job: DraftJob<T>;
  readonly #agent: work.AgentSpec;
  readonly #spending: StandaloneSpending;
  readonly #deadline: number;
  #attempts = 0;
  #hasDraft = false;

  constructor(job: DraftJob<T>) {
    const { run, prepared, assignment } = job;
    const places = repositoryPlaces(prepared.repository);
    this.#job = job;
    this.#agent = prepared.agents[0]!;
    this.#spending = new StandaloneSpending(
      run,
      assignment.subject,
      this.#agent,
      prepared.limits,
      places,
    );
    const agentWallTime =
      prepared.limits.agents?.find(({ name }) => name === this.#agent.name)?.wallTime ?? Infinity;
    this.#deadline = awakeNow() + Math.min(prepared.limits.wallTime, agentWallTime);
  }

  async run(): Promise<Drafted<T>> {
    const { run, prepared, assignment, signal } = this.#job;
    const { repository, limits, passEnv, access, agents } = prepared;
    const scopes = [...(prepared.scopes ?? []), ...agentScopes(this.#agent)];
    const { onUsage } = this.#spending;
    const options = {
      activity: assignment.activity,
      signal,
      limits,
      passEnv,
      access,
      agents,
      scopes,
      onUsage,
    };
    let ended: { readonly value: T } | Problem;
    try {
      ended = await withSupervisedRun(repository, run, options, (host) =>
        this.#attemptUntilValid(host),
      );
    } finally {
      await this.#spending.close();
    }

    const { spent, unknown, tokens, priceNote } = this.#spending;
    return {
      outcome: 'kind' in ended ? { ok: false, problem: ended } : { ok: true, value: ended.value },
      notes: priceNote === undefined ? priceNotes([this.#agent], process.env) : [priceNote],
      agent: this.#agent.name,
      attempts: this.#attempts,
      cost: { spent, unknown, ...(this.#spending.isEstimate ? { isEstimate: true as const } : {}) },
      tokens,
    };
  }

  /**
   * Creates the clone, and runs the agent until its draft is valid or a limit is reached. `table`
   * has the activities by name.
   */
  async #attemptUntilValid(host: SupervisedRun): Promise<{ readonly value: T } | Problem> {
    const { table, io, stopReason } = host;
    const { run, prepared, assignment, onAttempt } = this.#job;
    const { repository, base, sandbox, limits } = prepared;
    const { file: name, text, inputs } = assignment;
    const task: work.TaskSpec = { ...prepared.tasks[0]!, text, claims: [name] };

    const { path: workspace } = await table['work.workspace'](
      { run, repository, task: task.id, fence: 1, base, from: null, setup: null, sandbox },
      io,
    );

    // Remove these paths first, because the repository may have files or links with the same names.
    await Promise.all(
      [name, ...Object.keys(inputs)].map((file) =>
        rm(join(workspace, file), { recursive: true, force: true }),
      ),
    );
    await Promise.all(
      Object.entries(inputs).map(([file, content]) => writeFile(join(workspace, file), content)),
    );

    const rateLimits = new RateLimits();
    const failures: string[] = [];
    let errors: readonly string[] = [];
    // The id of the agent program's own conversation, which the next attempt resumes.
    let session: string | null = null;
    while (failures.length < limits.attemptsMax) {
      // What the next attempt may spend, or a problem if a limit is used up.
      const budget = this.#spending.allot();
      const stopped = stopReason() ?? this.#timeProblem() ?? (budget.ok ? null : budget.problem);
      if (stopped !== null || !budget.ok) return { ...stopped!, details: errors };

      const attemptNumber = (this.#attempts += 1);
      onAttempt?.(attemptNumber, errors);
      const agent = {
        ...this.#agent,
        timeout: Math.max(
          1,
          Math.min(this.#agent.timeout, Math.floor(this.#deadline - awakeNow())),
        ),
      };
      const payload: work.AgentPayload = {
        run,
        repository,
        task,
        fence: attemptNumber,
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
          // Saves what an interrupted agent has written.
          await this.#takeDraft(join(workspace, name));
          throw error;
        });
      session = result.session;
      const draft = await this.#takeDraft(join(workspace, name));
      const fatal = this.#fatalProblem(result, host);
      if (fatal !== null) return fatal;

      // The model provider rate-limited the agent. Wait and try again, without counting a failed
      // attempt.
      if (result.provider !== undefined) {
        const until =
          rateLimits.recordRateLimit(
            agent.name,
            result.provider.retryAfterMs,
            Math.floor(awakeNow()),
          ) ?? Infinity;
        if (until >= this.#deadline) return providerProblem(agent.name, result.provider);
        await sleep(until - awakeNow(), undefined, { signal: io.signal });
        continue;
      }

      // Do not accept the draft of an agent that failed, because it may be valid and yet
      // incomplete.
      const failure = describeAgentFailure(result, run).split('\n')[0]!;
      const usable = failure === '' ? draft : { errors: [failure] };
      const verdict = 'text' in usable ? await assignment.validate(usable.text) : usable;
      if (!('errors' in verdict)) return verdict;
      errors = verdict.errors;
      failures.push(errors.join('\n'));
      if (!this.#hasDraft && failure === '' && result.said !== undefined) {
        errors = [...errors, `the agent said: ${result.said}`];
      }
    }

    const what = `agent ${this.#agent.name} produced no ${assignment.wanted} in ${failures.length} attempt${failures.length === 1 ? '' : 's'}`;
    const next = 'try again, or try another agent';
    return {
      ...(stopReason() ?? this.#timeProblem() ?? { kind: 'refused', what, next }),
      details: errors,
    };
  }

  /** Reads the draft, and has it saved without its secrets. */
  async #takeDraft(path: string): Promise<{ readonly text: string } | Invalid> {
    const draft = await readDraft(path);
    if ('error' in draft) return { errors: [draft.error] };
    const { passEnv, agents } = this.#job.prepared;
    const secrets = new PassedSecrets(passEnv, agents);
    await secrets.excuseWordsOf(this.#job.prepared);
    const text = secrets.mask(draft.text);
    await this.#job.assignment.save?.(text);
    this.#hasDraft = true;
    return text === draft.text
      ? { text }
      : { errors: ['the draft contains a secret from the environment; remove it'] };
  }

  /**
   * Returns a problem that another attempt would not fix, or null. In the agent's result:
   * - `touched` lists the changes that were detected in the user's repository.
   * - `over` is the limit that the agent exceeded.
   * - `provider` is set if the model provider refused the agent's requests.
   */
  #fatalProblem(
    { touched, over, provider }: work.AgentResult,
    { io, stopReason }: SupervisedRun,
  ): Problem | null {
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
    if (io.signal.aborted) return stopReason();
    if (over !== undefined) {
      return { kind: 'policy', what: this.#spending.describeLimit(over), details: [], next: '' };
    }
    return provider === undefined || provider.kind === 'rate-limit'
      ? null
      : providerProblem(name, provider);
  }

  #timeProblem(): Problem | null {
    if (awakeNow() < this.#deadline) return null;
    return {
      kind: 'policy',
      what: `${this.#job.assignment.activity} reached its time limit`,
      details: [],
      next: 'repeat the command with a higher --max-minutes',
    };
  }
}

function providerProblem(agent: string, refusal: work.ProviderRefusal): Problem {
  return {
    kind: refusal.kind === 'login' ? 'missing' : 'policy',
    what: describeRefusal(agent, refusal),
    details:
      refusal.resetsAt === undefined
        ? []
        : [`the limit resets at ${new Date(refusal.resetsAt).toISOString()}`],
    next: 'fix the cause, then repeat the command',
  };
}
