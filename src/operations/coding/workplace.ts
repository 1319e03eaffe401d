/**
 * The repository of a coding agent on this machine: its configuration, and the runs that belong to
 * the agent's tasks. A run's "caller" (`RunCaller`) is a file in the run's directory that names the
 * agent and the task for which the run was started.
 */
import { readdirSync, statSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { type AgentRuntime, NonRetryableError } from '../../features/fleet/engine/index.ts';
import { readCaller, type RunCaller } from '../../features/runs/caller.ts';
import {
  type Overrides,
  buildRunRequest,
  resolveSettings,
  skeinFile,
} from '../../features/runs/config/index.ts';
import { storeVersion } from '../../features/runs/history/reputation/archive.ts';
import { readPullRequestTemplate } from '../../features/runs/index.ts';
import type { Outcome, Problem } from '../../platform/index.ts';
import { type Places, repositoryPlaces } from '../../runtime/embedded/index.ts';
import { openRuns, type Runs, siteOf } from '../repo/index.ts';
import { releaseRun } from '../repo/retention.ts';
import {
  attachmentsDirectory,
  removeAbandonedAttachments,
  withAttachments,
} from './attachments.ts';
import type { Attachment } from './contract.ts';
import type { CodingAgentOptions, RunSettings } from './options.ts';
import { Remote } from './remote.ts';
import { agentServices } from '../../features/fleet/engine/execution/context-services.ts';

type AgentRun = RunCaller & { readonly run: string; readonly version: string };

export class Workplace {
  readonly name: string;
  readonly runs: Runs;
  readonly places: Places;
  readonly remote: Remote;
  readonly supervisor: CodingAgentOptions['supervisor'];
  readonly #options: CodingAgentOptions;
  /**
   * Each run's caller, cached by run number. An entry is valid only while the run's store is
   * unchanged, which `version` shows.
   */
  #callers = new Map<string, { readonly version: string; readonly caller: RunCaller | null }>();
  /** For each task, a promise that resolves when its latest step has ended. */
  readonly #lastSteps = new Map<string, Promise<unknown>>();

  static async open(name: string, options: CodingAgentOptions): Promise<Workplace> {
    const { sandbox } = options.settings?.current.run.request ?? options.request ?? {};
    const runs = orFail(
      await openRuns(options.repository, sandbox === undefined ? {} : { sandbox }),
    );
    const workplace = new Workplace(name, options, runs);
    await removeAbandonedAttachments(workplace.places);
    return workplace;
  }

  private constructor(name: string, options: CodingAgentOptions, runs: Runs) {
    this.name = name;
    this.#options = options;
    this.runs = runs;
    this.places = repositoryPlaces(runs.repository);
    this.remote = new Remote(runs.repository, options);
    this.supervisor = options.supervisor;
  }

  get settings(): RunSettings | undefined {
    return this.#options.settings?.current.run;
  }

  /**
   * The request for a task's run. `costMax` is the limit of a whole task, which `costUsd` replaces.
   */
  async request(costUsd?: number): Promise<RunSettings['request']> {
    const request = this.settings?.request ?? (await this.#readRequest());
    const highestUsd = this.#options.maxRequestedCostUsd ?? request.costMax / 1e6;
    if (costUsd !== undefined && costUsd > highestUsd) {
      throw new NonRetryableError(
        `maxCostUsd is ${costUsd}, and the agent's maxRequestedCostUsd allows ${highestUsd}`,
      );
    }
    return costUsd === undefined ? request : { ...request, costMax: Math.round(costUsd * 1e6) };
  }

  /** Builds the request that `skein run --agent` would make. */
  async #readRequest(): Promise<RunSettings['request']> {
    const {
      agent,
      maxCostUsd,
      request: overrides,
      reproduce,
      candidates,
      require: label,
      evidence,
    } = this.#options;
    const { repository } = this.runs;
    // A stand-in for a command line with the options that are also flags.
    const values = new Map(Object.entries({ reproduce, candidates, require: label, evidence }));
    const flags: Overrides = {
      words: [],
      text: (flag) => values.get(flag)?.toString() ?? null,
      on: () => false,
      all: (flag) => (flag === 'agent' ? [agent].flat() : []),
    };

    const file = orFail(await skeinFile(repository));
    const configured = orFail(
      buildRunRequest(
        repository,
        flags,
        process.env,
        file,
        orFail(resolveSettings(flags, process.env, file)),
      ),
    );

    const directory =
      file.directory === undefined ? {} : { directory: resolve(repository, file.directory) };
    const request = { ...directory, ...configured, commitAsUser: true, ...overrides };
    return {
      ...request,
      costMax: Math.min(Math.round(maxCostUsd * 1e6), request.costMax ?? Infinity),
    };
  }

  async pullRequestTemplate(signal: AbortSignal): Promise<string | null> {
    const { repository } = this.runs;
    const file = await skeinFile(repository);
    return readPullRequestTemplate(
      repository,
      (await this.remote.base(signal)).commit,
      file.ok ? file.value.forge : undefined,
    );
  }

  /**
   * Gives these files to the runs of a task, whose unique id is `conversation`, until `use` has
   * ended.
   */
  withAttachments<T>(
    conversation: string,
    files: readonly Attachment[],
    signal: AbortSignal,
    use: () => Promise<T>,
  ): Promise<T> {
    const { download } = this.#options;
    return withAttachments(
      attachmentsDirectory(this.places, conversation),
      files,
      { download, signal },
      use,
    );
  }

  /**
   * Runs the steps of a task one at a time. An aborted step may still be stopping its run, so both
   * the next step and the closing of the fleet wait for it.
   */
  runExclusive<T>(
    task: string,
    runtime: AgentRuntime,
    step: (closed: AbortSignal) => Promise<T>,
  ): Promise<T> {
    const { closers } = agentServices({ runtime });
    const result = this.#enqueue(task, () => step(closers.signal));
    closers.waitFor(result);
    return result;
  }

  /** Runs `work` unless a step of the task is running or queued. Later steps wait for it. */
  async ifIdle(task: string, work: () => Promise<void>): Promise<void> {
    if (!this.#lastSteps.has(task)) await this.#enqueue(task, work);
  }

  /** Ends the use of a run. Its proof stays, unless it never started. */
  async drop(run: string, runs: Runs = this.runs): Promise<void> {
    const { branch, calls } = readCaller(this.places, run) ?? {};
    if (branch !== undefined) await this.remote.untrack(branch);
    orRetry<unknown>(
      await (calls === undefined ? runs.drop(run, { force: true }) : releaseRun(siteOf(runs), run)),
    );
    this.#callers.delete(run);
  }

  /** Removes what `drop` has kept of a task's runs. `conversation` is the task's unique id. */
  async removeProof(conversation: string, runs: Runs): Promise<void> {
    const kept = this.allRuns().filter((caller) => caller.conversation === conversation);
    for (const { run } of kept) orRetry(await runs.drop(run, { force: true }));
  }

  #enqueue<T>(task: string, step: () => Promise<T>): Promise<T> {
    const result = Promise.resolve(this.#lastSteps.get(task)).then(step);
    const release = (): void => {
      if (this.#lastSteps.get(task) === ended) this.#lastSteps.delete(task);
    };
    const ended = result.then(release, release);
    this.#lastSteps.set(task, ended);
    return result;
  }

  /** The runs of one task, oldest first. `conversation` is the task's unique id. */
  runsForConversation(conversation: string): (RunCaller & { readonly run: string })[] {
    return this.ownedRuns().filter((caller) => caller.conversation === conversation);
  }

  versions(): Map<string, string> {
    return new Map(this.ownedRuns().map(({ task, version }) => [task, version]));
  }

  runVersion(run: string): string {
    return storeVersion(this.places.store(run));
  }

  /** The runs that this agent's tasks still use, oldest first. */
  ownedRuns(): AgentRun[] {
    return this.allRuns().filter(({ isReleased }) => isReleased !== true);
  }

  /** Also those that are released. */
  allRuns(): AgentRun[] {
    const directory = join(this.places.home, 'runs');
    const names =
      statSync(directory, { throwIfNoEntry: false }) === undefined ? [] : readdirSync(directory);
    const runs = names
      .filter((name) => /^\d+$/.test(name))
      .toSorted((a, b) => Number(a) - Number(b));

    const entries = runs.map((run) => {
      const version = this.runVersion(run);
      const known = this.#callers.get(run);
      return [
        run,
        version !== '' && known?.version === version
          ? known
          : { version, caller: readCaller(this.places, run) },
      ] as const;
    });

    this.#callers = new Map(entries);
    return entries.flatMap(([run, { version, caller }]) =>
      caller?.agent === this.name ? { ...caller, run, version } : [],
    );
  }
}

/** Unwraps an outcome, and throws a problem as a non-retryable error. */
export function orFail<T>(outcome: Outcome<T>): T {
  if (outcome.ok) return outcome.value;
  throw new NonRetryableError(formatProblem(outcome.problem));
}

export function orRetry<T>(outcome: Outcome<T>): T {
  if (outcome.ok) return outcome.value;
  throw new Error(formatProblem(outcome.problem));
}

/**
 * A handler may pass this text on to its users. The details of a policy's refusal, such as a halt's
 * author, are for operators.
 */
export function formatProblem({ kind, what, details, next }: Problem): string {
  return [what, ...(kind === 'policy' ? [] : details), next]
    .filter((text) => text !== '')
    .join('; ');
}
