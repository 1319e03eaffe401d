/**
 * `codingAgent`: an agent of a fleet that carries out coding tasks. Each ordering key is one task,
 * which the handler gives to a run. `Workplace` is the agent's git repository on this machine, and
 * `task.ts` implements the handler's steps. Here a "verdict" is the result of a call: the state of
 * the task afterwards.
 */
import { resolve } from 'node:path';
import { checkArgument, checkOptions, InvalidOptionError, is } from '../../core/kernel/index.ts';
import type { Contract } from '../../core/protocol/index.ts';
import { agent } from '../../features/fleet/engine/definition/agent.ts';
import type { Agent, AgentContext, StepOptions } from '../../features/fleet/engine/index.ts';
import { metered } from '../../features/fleet/engine/operations/meter.ts';
import { type BranchFacts, type BranchQuestion, readBranchFacts } from './branch-facts.ts';
import { codingContract, type CodingRequest, type CodingVerdict } from './contract.ts';
import { type CodingAgentOptions, RULES } from './options.ts';
import { ProgressReporter } from './progress.ts';
import type { Workplace } from './workplace.ts';

/** The result of `codingAgent`. */
export interface CodingAgent extends Agent {
  /** Call it with `ctx.call`. Its type is `coding.intent.<name>.v1`. */
  readonly contract: Contract<CodingRequest, CodingVerdict>;
  /**
   * Returns the current version of each task's run on this machine, by task key. If it differs from
   * the `version` in the task's last result, the run has changed since, for example through
   * `skein reply`.
   */
  versions(): Promise<ReadonlyMap<string, string>>;
  /**
   * @internal Compares a task's branch with a base on the remote. Only a node with the labels
   *   `repositoryLabels` can do so.
   */
  branchFacts(question: BranchQuestion, signal: AbortSignal): Promise<BranchFacts>;
  /** @internal Reads the pull request template from the newest commit of the base. */
  pullRequestTemplate(signal: AbortSignal): Promise<string | null>;
  /** @internal The labels of the nodes that have the repository. */
  readonly repositoryLabels: Readonly<Record<string, string>>;
}

/**
 * Retries a step for about a week, because an outage of the remote or a halt of the run may last
 * that long.
 */
const LONG_RETRY: StepOptions = {
  maxAttempts: 10_000,
  backoff: { initialMs: 1000, maxMs: 60_000 },
};
const CRASHES_MAX = 20;

/** Implements the public `codingAgent`, which `src/entry/coding-agents.ts` documents. */
export function codingAgent(name: string, options: CodingAgentOptions): CodingAgent {
  checkArgument(
    'codingAgent',
    'name',
    name,
    is.matching(/^[a-z][a-z0-9-]{0,63}$/, 'lower-case letters, digits and hyphens'),
  );
  checkOptions<CodingAgentOptions>(`coding agent ${name}`, options, RULES);
  if (options.require === 'confirmed' && options.reproduce === false) {
    throw new InvalidOptionError(`coding agent ${name}: require: 'confirmed' needs a reproduction`);
  }

  const { concurrency = 4, budget, scopes = [], placement } = options;
  const settings = { ...options, repository: resolve(options.repository) };
  const contract = codingContract(name);
  // A node has this label if it can open the repository, and the agent is placed only on such
  // nodes.
  const label = { [`repository/${name}`]: 'present' };

  let opened: Promise<Workplace> | null = null;
  const workplace = (): Promise<Workplace> =>
    (opened ??= import('./workplace.ts')
      .then((module) => module.Workplace.open(name, settings))
      .catch((error: unknown) => {
        opened = null;
        throw error;
      }));

  // Alternates two steps until the task has a result:
  // - `deliver` returns that result, which has a `state`, or else the amount to reserve for `work`.
  // - `work` runs one session of the run. If it has to wait for a budget or a usage limit, it
  //   returns the time to continue.
  const handle = async (
    request: CodingRequest,
    ctx: AgentContext<null, never>,
  ): Promise<CodingVerdict> => {
    const { TaskCall } = await import('./task-call.ts');
    const steps = await import('./task.ts');
    const call = new TaskCall(
      workplace,
      request,
      ctx,
      new ProgressReporter(options.onProgress, request, ctx.message.id),
    );

    // An internal request that reports the cost of a run which was abandoned on another node.
    if (request.lostRun !== undefined) {
      return ctx.step('count a lost run', () => steps.countLostRunStep(call), LONG_RETRY);
    }
    if (request.readsDecisions === true) return steps.decisionsVerdict(call);
    ctx.onAbort('count the cost', () => steps.settleStep(call), LONG_RETRY);
    if (request.forget === true) {
      return ctx.step('forget', () => steps.forgetStep(call), LONG_RETRY);
    }

    const deliver = async (): ReturnType<typeof steps.deliverStep> => {
      await options.settings?.refresh();
      return steps.deliverStep(call);
    };
    for (;;) {
      const next = await ctx.step('deliver', deliver, LONG_RETRY);
      if ('state' in next) return next;
      const isFree = 'isFree' in next;
      const work = (): ReturnType<typeof steps.workStep> => steps.workStep(call, isFree);
      const outcome = await ctx.step(
        'work',
        () => options.settings?.admit(work) ?? work(),
        isFree ? LONG_RETRY : { ...LONG_RETRY, reserve: next },
      );
      if (typeof outcome === 'number') await ctx.sleep(new Date(outcome));
      else if (outcome !== null) return outcome;
    }
  };

  // The queue is unbounded: tasks wait for hours, and a full queue would block every input of the
  // fleet.
  const limits = {
    concurrency,
    waitingMax: Infinity,
    timeoutMs: Infinity,
    maxAttempts: CRASHES_MAX,
    ...(budget === undefined ? {} : { budget }),
  };
  const baseAgent = agent(
    name,
    { offers: [contract], ...limits, scopes, placement: { ...placement, ...label } },
    handle,
  );

  const tryWorkplace = (): Promise<Workplace | null> => workplace().catch(() => null);
  return {
    // With `metered`, a budget limits only the steps that `reserve` an amount, instead of pausing
    // the whole agent.
    ...metered(baseAgent),
    contract,
    nodeLabels: async () => ((await tryWorkplace()) === null ? {} : label),
    /** Releases runs that were left on this node when their tasks started again elsewhere. */
    async tidyNode(node) {
      const place = await tryWorkplace();
      if (place !== null) {
        await (await import('./lost-runs.ts')).removeLostRuns(place, contract, node);
      }
    },
    versions: async () => (await tryWorkplace())?.versions() ?? new Map(),
    branchFacts: async (question, signal) =>
      readBranchFacts((await workplace()).remote, question, signal),
    pullRequestTemplate: async (signal) => (await workplace()).pullRequestTemplate(signal),
    repositoryLabels: label,
  };
}
