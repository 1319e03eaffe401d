/**
 * The mesh commands that send something to agents: `broadcast` a message, `ask` a question, and `delegate` a task.
 *
 * A `strategy` for which `isCascade` is true sends to the agents in phases, and stops if a phase fails. `mesh.programs` lists the
 * capabilities that run an external program. Work for those starts *jobs*, which finish after the reply. A reply's `says` are its
 * output lines, and `next` suggests a follow-up command.
 */
import type { mesh } from '../../../core/contracts/index.ts';
import { cascadeLines, isCascade, phaseLines, stoppedAfter } from '../phase-summary.ts';
import { formatDuration } from '../../../core/kernel/duration.ts';
import { arrivalLines, behindLines, pluralize, refused, ITEMS_SHOWN_MAX, formatClockTime } from '../format.ts';
import type { LiveMesh } from '../live-mesh.ts';
import type { AskOptions, Told, WorkOptions } from '../live/types.ts';
import type { Line, MeshCommandRequest, MeshCommandReply } from './types.ts';
import { operationReply, unknownTarget } from './replies.ts';
import type { JobCommands } from './jobs.ts';

/** How long a broadcast may queue behind an earlier one. */
const QUEUE_MS_MAX = 10_000;
const ANSWERS_SHOWN = 10;

export class MessagingCommands {
  readonly #mesh: LiveMesh;
  readonly #jobs: JobCommands;

  constructor(live: LiveMesh, jobs: JobCommands) {
    this.#mesh = live;
    this.#jobs = jobs;
  }

  async broadcast(request: MeshCommandRequest): Promise<MeshCommandReply> {
    if (request.text === undefined || request.text === '') {
      return refused('broadcast needs a message', "skein broadcast 'market closed early today'");
    }
    const where = this.#parseTarget(request.target);
    if (where === null) return unknownTarget(request.target!);
    // Broadcasts to all agents are delivered in order, so a new one would have to wait for the target time of any pending one. A
    // pending one is recognized by its operation id, which starts with `sync-`.
    const pendingBroadcast = (await this.#mesh.status()).underWay.find(({ operation }) => operation.startsWith('sync-'));
    if (where === undefined && pendingBroadcast !== undefined && pendingBroadcast.target > Date.now() + QUEUE_MS_MAX) {
      return refused(
        `another broadcast is scheduled for ${formatClockTime(pendingBroadcast.target)}; send this one after it`,
        'skein top',
      );
    }
    const outcome = await this.#mesh.broadcast(request.text, operationOptions(request, where));
    const { strategy } = request;
    const isOrdered = strategy === 'wave' || strategy === 'priority-first';
    const says = isOrdered ? cascadeLines(outcome.result, 'received it', strategy) : arrivalLines(outcome);
    // If the broadcast went to all agents, also report how many agents have still not received every broadcast (`behind`).
    const isForEveryone = where === undefined && !(isOrdered && stoppedAfter(outcome.result, strategy) !== null);
    const answer = this.#reply(outcome, [...says, ...(isForEveryone ? behindLines(this.#mesh.behind) : [])], request);
    if (where === undefined || outcome.result.status !== 'PARTIAL') return answer;
    const noRedeliveryNote = 'targeted broadcasts are not redelivered: send it again when the missing agents are back';
    return { ...answer, says: [...answer.says, { text: noRedeliveryNote }] };
  }

  /** Parses a target. Returns undefined for all agents, and null for an unknown target. */
  #parseTarget(target: string | undefined): mesh.Where | undefined | null {
    if (target === undefined || target === 'mesh' || target === 'all') return undefined;
    const [, kind, name] = /^(sector|cluster|agent|class)\/(\w+)$/.exec(target) ?? [];
    if (kind === undefined || this.#mesh.agentsOf(target).length === 0) return null;
    return kind === 'class' ? { classes: [name as never] } : { [`${kind}s`]: [Number(name)] };
  }

  /**
   * Builds the reply. If a cascade stopped early, the reply names the last phase that ran. `FAILED_AT_SECTOR` means that the
   * first phase failed, so the reply then also names the sectors that did not respond in it. That phase's id is `<operation>#0`.
   */
  #reply(outcome: Told, says: readonly Line[], { strategy, target = 'mesh' }: MeshCommandRequest): MeshCommandReply {
    const answer = operationReply(outcome, says);
    const phase = isCascade(strategy) ? stoppedAfter(outcome.result, strategy) : null;
    if (phase === null) return answer;
    const stopped = { text: `stopped after phase ${phase}: nothing was sent to the remaining agents` };
    if (outcome.result.status !== 'FAILED_AT_SECTOR') return { ...answer, says: [...answer.says, stopped] };
    const sectors = (agents: Iterable<number>): ReadonlySet<number> =>
      new Set(Array.from(agents, (each) => this.#mesh.sectorOf(each)));
    const respondingSectors = sectors(this.#mesh.picture.operation(`${outcome.result.operation}#0`)?.agents ?? []);
    const silent = [...sectors(this.#mesh.agentsOf(target))].filter((sector) => !respondingSectors.has(sector));
    const named =
      silent.slice(0, ITEMS_SHOWN_MAX).join(', ') +
      (silent.length > ITEMS_SHOWN_MAX ? ` and ${silent.length - ITEMS_SHOWN_MAX} more` : '');
    return {
      ...answer,
      says: [...answer.says, { text: `no response from sector ${named}` }, stopped],
      next: `skein status sector/${silent[0]}`,
    };
  }

  async ask(request: MeshCommandRequest): Promise<MeshCommandReply> {
    if (request.text === undefined || request.text === '') {
      return refused('ask needs a question', "skein ask 'what is your context hash?'");
    }
    const where = this.#parseTarget(request.target);
    if (where === null) return unknownTarget(request.target!);
    const hasProgram = this.#mesh.programs.includes(request.capability ?? '');
    const { strategy } = request;
    if (hasProgram && isCascade(strategy)) return rejectStrategyForPrograms(request.capability!);
    const sample = request.sample ?? (hasProgram ? 1 : undefined);
    const options = { ...operationOptions(request, where), ...(sample === undefined ? {} : { sample }) };
    if (hasProgram) return this.#jobs.startedJobs(await this.#mesh.consult(request.text, options));
    const outcome = await this.#mesh.ask(request.text, options);
    const { answers } = outcome.result;
    const conflict = outcome.picture?.conflicts ?? 0;
    const responses = answers.reduce((total, each) => total + each.count, 0);
    const says: Line[] = [
      { text: `${pluralize(responses, 'response')} in ${formatDuration(outcome.result.took_ms)}`, tone: 'strong' },
      ...answers
        .toSorted((a, b) => b.count - a.count)
        .slice(0, ANSWERS_SHOWN)
        .map((each) => ({
          text: `  ${pluralize(each.count, 'agent')}: ${each.answer || '(empty)'}   (for example agent ${each.example})`,
        })),
      ...(answers.length > ANSWERS_SHOWN
        ? [{ text: `  and ${pluralize(answers.length - ANSWERS_SHOWN, 'other answer')}; --json lists all` }]
        : []),
      ...(conflict > 0 ? [{ text: `  ${pluralize(conflict, 'agent')} in conflict`, tone: 'conflict' } as const] : []),
      ...(isCascade(strategy) ? phaseLines(outcome.result) : []),
    ];
    return this.#reply(outcome, says, request);
  }

  /**
   * Delegates a task. The first case that applies decides who gets it:
   * - With a cascade strategy, all selected agents.
   * - With the strategy `pipeline`, one agent for each stage.
   * - With a capability that people provide, a person.
   * - Otherwise, one agent.
   */
  async delegate(request: MeshCommandRequest): Promise<MeshCommandReply> {
    if (request.text === undefined || request.text === '') {
      return refused('delegate needs a task', "skein delegate 'analyse Q3' --capability reasoning");
    }
    const where = this.#parseTarget(request.target);
    if (where === null) return unknownTarget(request.target!);
    const { text, capability, minutes, strategy, stages } = request;
    if (isCascade(strategy)) {
      if (this.#mesh.programs.includes(capability ?? '')) return rejectStrategyForPrograms(capability!);
      const outcome = await this.#mesh.everybody(text, operationOptions(request, where));
      const says = cascadeLines(outcome.result, this.#runsUserModule ? 'completed it' : 'were ready', strategy);
      const isIdle = !this.#runsUserModule && stoppedAfter(outcome.result, strategy) === null;
      return this.#reply(outcome, isIdle ? [...says, this.#idleReason] : says, request);
    }
    if (strategy === 'pipeline') return this.#pipeline(text, stages ?? [], operationOptions(request, where));
    if (capability !== undefined && (await this.#jobs.isForPeople(capability))) {
      return this.#jobs.askPerson(text, capability, minutes);
    }
    const delegated = await this.#mesh.delegate(text, operationOptions(request, where));
    if (delegated.jobs.length > 0) return this.#jobs.startedJobs(delegated);
    const [answer] = delegated.result.answers;
    const agent = delegated.picture?.agents[0] ?? answer?.example; // `picture` has the timings, but may have expired
    const says: Line[] = [];
    if (agent !== undefined) {
      says.push({
        text: `agent ${agent} (class ${this.#mesh.classOf(agent)}) took the task after ${formatDuration(delegated.result.took_ms)}`,
      });
    }
    const hasWork = this.#runsUserModule;
    if (delegated.result.status === 'SUCCESS' && hasWork) {
      says.push({ text: answer?.answer || 'done, with no output', tone: 'strong' });
    }
    if (delegated.result.status === 'SUCCESS' && !hasWork) {
      says.push({
        text: `no work was done: this mesh has no program for ${capability ?? 'any capability'}`,
        tone: 'conflict',
      });
    }
    const next =
      hasWork || (agent === undefined && delegated.result.status === 'REFUSED')
        ? ''
        : `skein mesh up --agent '${capability ?? 'reasoning'}=./work.sh {task}'`;
    return { ...operationReply(delegated, says), next };
  }

  /** Passes a task through one agent for each stage. `stages` lists the capability that each stage needs. */
  async #pipeline(text: string, stages: readonly string[], options: WorkOptions): Promise<MeshCommandReply> {
    if (stages.length === 0) {
      return refused(
        'a pipeline needs --stages with one capability per stage',
        'skein delegate "..." --stages database,reasoning',
      );
    }
    if (options.at !== undefined || options.capability !== undefined) {
      return refused(
        '--stages cannot be combined with --capability or --at: each stage has its own capability and target time',
        'skein help delegate',
      );
    }
    const missing = stages.filter((each) => !this.#mesh.programs.includes(each));
    if (!this.#runsUserModule && missing.length > 0 && missing.length < stages.length) {
      return refused(
        `this mesh has no program for ${missing.join(' and ')}`,
        `skein mesh up --agent '${missing[0]}=./work.sh {task}'`,
      );
    }
    const outcome = await this.#mesh.delegate(text, { ...options, stages });
    if (outcome.jobs.length > 0) return this.#jobs.startedJobs(outcome);
    const { operation, phases, answers, status } = outcome.result;
    const says = phases.map((phase, stage): Line => {
      const agent = this.#mesh.picture.operation(`${operation}#${stage}`)?.agents[0];
      const detail =
        agent === undefined ? phase.why : `agent ${agent} (class ${this.#mesh.classOf(agent)}), ${formatDuration(phase.took_ms)}`;
      return { text: `${stage + 1}  ${stages[stage]}: ${detail}`, tone: agent === undefined ? 'conflict' : 'dim' };
    });
    if (status === 'SUCCESS') {
      says.push(this.#runsUserModule ? { text: answers[0]?.answer || 'done, with no output', tone: 'strong' } : this.#idleReason);
    }
    return operationReply(outcome, says);
  }

  /** Whether the agents run a user's module. With `none` they do nothing, and with `pace` they only simulate a delay. */
  get #runsUserModule(): boolean {
    return this.#mesh.work !== 'none' && this.#mesh.work !== 'pace';
  }

  /** Explains why no work was done. */
  get #idleReason(): Line {
    const why =
      this.#mesh.work === 'pace' ? 'agents only simulate a delay (--work pace)' : 'this mesh was started without --work';
    return { text: `no work was done: ${why}`, tone: 'conflict' };
  }
}

/**
 * Rejects a cascade strategy for a capability that runs an external program, because it would start one process for each of
 * thousands of agents.
 */
function rejectStrategyForPrograms(capability: string): MeshCommandReply {
  const why = `${capability} runs an external program, which cannot be started for every agent: use --sample instead of --strategy`;
  return refused(why, `skein ask "..." --capability ${capability} --sample 3`);
}

function operationOptions(request: MeshCommandRequest, where: mesh.Where | undefined): AskOptions {
  const { strategy, capability, priority, at, approvedBy, minutes, quorum, hedge } = request;
  return {
    ...(minutes === undefined ? {} : { minutes }),
    ...(quorum === undefined ? {} : { quorum }),
    ...(hedge === true ? { hedge, idempotent: true } : {}),
    ...(isCascade(strategy) ? { strategy } : {}),
    ...(where === undefined ? {} : { where }),
    ...(capability === undefined ? {} : { capability }),
    ...(priority === undefined ? {} : { priority }),
    ...(at === undefined ? {} : { at }),
    ...(approvedBy === undefined ? {} : { approvedBy }),
  };
}
