/**
 * Plans the changes that an operator requests in natural language. Each tool call that would change the mesh becomes a `Plan`,
 * with a description (`says`) and an action (`act`) that runs once the operator confirms.
 */
import type { MeshCommandReply, MeshCommandRequest, Line } from '../commands/types.ts';
import { count, pluralize } from '../format.ts';
import type { LiveMesh } from '../live-mesh.ts';
import type { ChangeCall } from '../../../features/mesh/natural-language/calls.ts';
import { listTargets, resolveTargets, type Topic, UnclearSentenceError } from './references.ts';

/** Executes a mesh command. The `says` of its reply are the output lines, and `next` suggests a command to run next. */
export type RunCommand = (request: MeshCommandRequest) => Promise<MeshCommandReply>;

export interface Plan {
  readonly says: string;
  /** Identifies the plan's effect: two plans have the same key exactly when they run the same commands. */
  readonly key: string;
  readonly targets: readonly string[];
  /** True if it lifts a restriction or adds agents. Such a plan cannot be confirmed from the web console. */
  readonly loosens?: boolean;
  /** True if there is nothing to change, so that it needs no confirmation. */
  readonly isEmpty?: boolean;
  act(): Promise<MeshCommandReply>;
}

/** Runs the steps in order, and stops at the first that fails. */
export async function inOrder(steps: readonly (() => Promise<MeshCommandReply>)[]): Promise<MeshCommandReply> {
  const answers: MeshCommandReply[] = [];
  for (const step of steps) {
    answers.push(await step());
    if (!answers.at(-1)!.ok) break;
  }
  const skipped = steps.length - answers.length;
  const says: Line[] = answers.flatMap((answer) => answer.says);
  if (skipped > 0) says.push({ text: `skipped ${pluralize(skipped, 'further step')}`, tone: 'conflict' });
  const data = steps.length === 1 ? answers[0]!.data : answers.map((answer) => answer.data ?? null);
  return { ...answers.at(-1)!, says, ...(data === undefined ? {} : { data }) };
}

export class Planner {
  readonly #mesh: LiveMesh;
  readonly #run: RunCommand;

  constructor(mesh: LiveMesh, run: RunCommand) {
    this.#mesh = mesh;
    this.#run = run;
  }

  /**
   * Builds the plan without changing anything. `topic` is the subject of the previous answer, to which "it" and "them" refer.
   *
   * @throws UnclearSentenceError if the call cannot be carried out as stated.
   */
  async plan(call: ChangeCall, topic: Topic): Promise<Plan> {
    switch (call.tool) {
      case 'heal':
      case 'freeze':
      case 'thaw': {
        const targets = resolveTargets(this.#mesh, topic, call.input);
        const requests = targets.map((target) => ({ verb: call.tool, target }));
        const plans = await this.#dryRun(requests);
        const describeSeveral = (): string =>
          `${call.tool} ${listTargets(targets)}: ${pluralize(this.#countAgents(targets), 'agent')}`;
        const says = targets.length === 1 ? (plans[0] ?? '') : describeSeveral();
        return { ...this.commands(says, requests, targets), loosens: call.tool === 'thaw', isEmpty: plans.length === 0 };
      }
      case 'route_around': {
        const targets = resolveTargets(this.#mesh, topic, call.input);
        if (targets.includes('mesh')) throw new UnclearSentenceError('name the agent, cluster or sector to route around');
        return this.routeAround(targets);
      }
      case 'broadcast': {
        const { text } = call.input;
        const targets = resolveTargets(this.#mesh, topic, { targets: [call.input.target] });
        if (targets.length > 1) throw new UnclearSentenceError(`a broadcast takes one target, not ${listTargets(targets)}`);
        const target = targets[0]!;
        if (target === 'mesh') return this.commands(`tell all agents "${text}"`, [{ verb: 'broadcast', text }], targets);
        const says = `tell ${target} (${pluralize(this.#countAgents(targets), 'agent')}) "${text}"`;
        return this.commands(says, [{ verb: 'broadcast', text, target }], targets);
      }
      case 'add':
        return this.#planSingleRequest(
          { verb: 'add', count: call.input.count, target: `class/${call.input.class ?? 'A'}` },
          true,
        );
      case 'exclude':
      case 'include': {
        const { class: letter, capability } = call.input;
        return this.#planSingleRequest({ verb: call.tool, target: `class/${letter}`, capability }, call.tool === 'include');
      }
      case 'cancel_job': {
        const { job } = call.input;
        const found = await this.#mesh.job(job);
        if (found === null) throw new UnclearSentenceError(`job ${job} does not exist`);
        return this.commands(`cancel job ${job}: ${found.text.split('\n')[0]}`, [{ verb: 'cancel', job }], []);
      }
      case 'calibrate':
        return this.commands(
          'measure every agent again, which calls its module if it has one',
          [{ verb: 'calibrate', target: 'mesh' }],
          [],
        );
    }
  }

  /** Returns a plan that runs `requests` in order. */
  commands(says: string, requests: readonly MeshCommandRequest[], targets: readonly string[]): Plan {
    const act = (): Promise<MeshCommandReply> => inOrder(requests.map((request) => () => this.#run(request)));
    return { says, key: JSON.stringify(requests), targets, act };
  }

  /** Returns a plan that gives the targets no more work until the operator restores them with `skein heal`. */
  routeAround(targets: readonly string[]): Plan {
    const agents = this.#countAgents(targets);
    const named = listTargets(targets);
    const singleAgentClause = agents === 1 ? 'which gets no work until it is' : 'which get no work until they are';
    const affected = targets.length === agents ? singleAgentClause : `whose ${count(agents)} agents get no work until they are`;
    const act = async (): Promise<MeshCommandReply> => {
      await Promise.all(targets.map((target) => this.#mesh.operate({ action: 'route-around', target })));
      return {
        ok: true,
        says: [{ text: `routing updated: traffic now avoids ${named}`, tone: 'strong' }],
        data: { agents: targets.flatMap((target) => [...this.#mesh.agentsOf(target)]) },
        next: `skein heal ${targets.length === 1 ? targets[0]! : 'mesh'}`,
      };
    };
    return { says: `route around ${named}, ${affected} healed`, key: `route around ${targets.join()}`, targets, act };
  }

  /**
   * Returns a plan that cancels the jobs and submits them again. Each job's agent is first taken out of routing, so that another
   * agent gets the job.
   */
  reassign(jobs: readonly number[]): Plan {
    const reassignJob = async (number: number): Promise<MeshCommandReply> => {
      const job = await this.#mesh.job(number);
      if (job?.agent == null || job.ended_at !== null) return { ok: false, says: [{ text: `job ${number} has already ended` }] };
      await this.#mesh.cancel(number);
      await this.#mesh.finished(number);
      await this.#mesh.operate({ action: 'route-around', target: `agent/${job.agent}` });
      return this.#run({ verb: 'delegate', text: job.text, capability: job.capability });
    };
    const act = async (): Promise<MeshCommandReply> => {
      const answers: MeshCommandReply[] = [];
      for (const job of jobs) answers.push(await reassignJob(job));
      return { ok: answers.some(({ ok }) => ok), says: answers.flatMap(({ says }) => says), next: 'skein mesh jobs' };
    };
    const says = `take ${jobs.length === 1 ? 'job' : 'jobs'} ${jobs.join(', ')} away and give ${jobs.length === 1 ? 'it' : 'them'} to other agents`;
    return { says, key: says, targets: [], act };
  }

  /** Returns the plan for one request, described by a dry run. `loosens` is copied into the plan. */
  async #planSingleRequest(request: MeshCommandRequest, loosens: boolean): Promise<Plan> {
    const [says = ''] = await this.#dryRun([request]);
    return { ...this.commands(says, [request], []), loosens };
  }

  /**
   * Sends the requests with `plan: true`, which makes a command describe its change instead of making it. Returns the
   * descriptions of the requests that would change something.
   */
  async #dryRun(requests: readonly MeshCommandRequest[]): Promise<readonly string[]> {
    const plans = await Promise.all(requests.map((request) => this.#run({ ...request, plan: true })));
    const rejected = plans.find(({ ok }) => !ok);
    if (rejected !== undefined) throw new UnclearSentenceError(rejected.says[0]!.text);
    return plans.flatMap(({ says }) => says.map(({ text }) => text));
  }

  /** Counts the distinct agents in the targets. */
  #countAgents(targets: readonly string[]): number {
    const agents = new Set<number>();
    for (const target of targets) {
      const own = this.#mesh.agentsOf(target);
      if (own.length === 0) throw new UnclearSentenceError(`${target} does not exist in this mesh`);
      for (const agent of own) agents.add(agent);
    }
    return agents.size;
  }
}
