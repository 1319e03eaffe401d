/**
 * Routes each command for a running mesh to its handler in `commands/`, and keeps a command history for the mesh's report. A
 * reply's `says` are its output lines. With `plan`, a command is a dry run. The command `say` carries a *sentence*: an operator's
 * request in natural language, which `Conversation` interprets.
 */
import type { Said } from './report.ts';
import { incidentLines, refused } from './format.ts';
import type { LiveMesh } from './live-mesh.ts';
import { Conversation } from './conversation.ts';
import type { MeshCommandRequest, MeshCommandReply } from './commands/types.ts';
import { AdminCommands } from './commands/administration.ts';
import { StatusCommands } from './commands/status.ts';
import { JobCommands } from './commands/jobs.ts';
import { MessagingCommands } from './commands/messaging.ts';
import { lastBroadcast, recentActivity } from './commands/recent.ts';
import { type SentenceModel, translateSentence } from './natural-language/model.ts';

export type { MeshCommandReply, MeshCommandRequest, MeshLive, MeshTop } from './commands/types.ts';

const HISTORY_MAX = 100;
/** Commands that are typed as `skein mesh <command>`. */
const MESH_SUBCOMMANDS = new Set(
  'add exclude include calibrate daily kpis kill backup restore answer cancel on-call resolve'.split(' '),
);
/** Read-only commands, which the report leaves out. */
const UNRECORDED_COMMANDS = new Set(['top', 'live', 'report', 'job', 'jobs', 'conflicts', 'incidents']);
const JOB_COMMANDS = new Set(['job', 'jobs', 'answer', 'cancel', 'on-call', 'people']);
const INCIDENTS_SHOWN = 20;

/** Runs the commands of `skein mesh` against a mesh in this process, and returns their text and data. */
export class Desk {
  readonly #mesh: LiveMesh;
  readonly #conversation: Conversation;
  readonly #status: StatusCommands;
  readonly #messaging: MessagingCommands;
  readonly #jobs: JobCommands;
  readonly #admin: AdminCommands;
  /** The most recent commands and their output, for the report. */
  readonly #history: Said[] = [];

  readonly #model: SentenceModel | undefined;

  /** With `model`, that model translates sentences instead of the built-in grammar. Changes still need a confirmation. */
  constructor(live: LiveMesh, model?: SentenceModel) {
    this.#mesh = live;
    this.#model = model;
    this.#conversation = new Conversation(live, (request) => this.#dispatch(request));
    this.#admin = new AdminCommands(live);
    this.#jobs = new JobCommands(live);
    this.#messaging = new MessagingCommands(live, this.#jobs);
    this.#status = new StatusCommands(live, this.#conversation);
  }

  async answer(request: MeshCommandRequest): Promise<MeshCommandReply> {
    const began = performance.now();
    const answer = await this.#dispatch(request);
    if (request.plan !== true && !UNRECORDED_COMMANDS.has(request.verb)) {
      const tookMs = Math.round(performance.now() - began);
      this.#history.push({
        at: Date.now() - tookMs,
        tookMs,
        command: formatCommandLine(request),
        says: answer.says.map(({ text }) => text),
        ok: answer.ok,
      });
      if (this.#history.length > HISTORY_MAX) this.#history.shift();
    }
    // Mark the reply as `synthetic` if the mesh's agents run no user code. Replies about jobs are exempt: a job is a task for an
    // external program or a person, so its result is always real.
    const isJobCommand = answer.jobs !== undefined || JOB_COMMANDS.has(request.verb);
    return { synthetic: this.#mesh.synthetic && !isJobCommand, ...answer };
  }

  async #dispatch(request: MeshCommandRequest): Promise<MeshCommandReply> {
    const { verb, target, plan = false } = request;
    switch (verb) {
      case 'status':
        if (target === undefined || target === 'mesh') return this.#status.status();
        if (target.startsWith('agent/')) return this.#status.agent(target);
        return target.startsWith('cluster/') ? this.#status.cluster(target) : this.#status.sector(target);
      case 'broadcast':
        return this.#messaging.broadcast(request);
      case 'ask':
        return this.#messaging.ask(request);
      case 'delegate':
        return this.#messaging.delegate(request);
      case 'jobs':
        return this.#jobs.list();
      case 'job':
        return this.#jobs.show(request.job ?? 0);
      case 'answer':
      case 'cancel':
        return this.#jobs.answerJob(request);
      case 'on-call':
        return this.#jobs.onCall(request);
      case 'heal':
        return this.#admin.heal(target ?? 'mesh', plan);
      case 'freeze':
      case 'thaw':
        return this.#admin.freeze(verb, target ?? 'mesh', plan);
      case 'kill':
        return this.#admin.kill(target ?? 'mesh', request.count, plan);
      case 'add':
        return this.#admin.add(request, plan);
      case 'exclude':
      case 'include':
        return this.#admin.exclude(request, plan);
      case 'calibrate':
        return this.#admin.calibrate(target ?? 'mesh');
      case 'daily':
        return this.#status.daily();
      case 'top':
        return this.#status.top();
      case 'live':
        return { ok: true, says: [], data: await this.#status.live() };
      case 'kpis':
        return this.#status.kpis();
      case 'conflicts':
        return this.#status.conflicts(request);
      case 'resolve':
        return this.#admin.resolve(request);
      case 'incidents': {
        const incidents = await this.#mesh.incidents(request.count ?? INCIDENTS_SHOWN);
        return { ok: true, says: incidentLines(incidents), data: incidents };
      }
      case 'backup':
        return this.#admin.backup(request.text ?? '');
      case 'restore':
        return refused(
          'cannot restore while the mesh is running',
          'skein mesh down, then skein mesh restore FILE, then skein mesh up',
        );
      case 'report':
        return { ok: true, says: [], data: await this.#mesh.report(this.#history) };
      case 'say':
        return this.#runSentence(request);
      case 'people':
        return this.#jobs.people();
      case 'recent':
        return recentActivity(this.#mesh, request.minutes ?? 60);
      case 'last-broadcast':
        return lastBroadcast(this.#mesh);
      default:
        return refused(`unknown mesh command "${verb}"`, 'skein help mesh');
    }
  }

  /**
   * Passes a sentence to the conversation. If there is a model, it first translates the sentence into tool calls (`calls`),
   * unless the request already has them.
   */
  async #runSentence(request: MeshCommandRequest): Promise<MeshCommandReply> {
    if (this.#model === undefined || request.calls !== undefined) return this.#conversation.say(request);
    const translated = await translateSentence(request.text ?? '', this.#model, { cwd: process.cwd(), env: process.env });
    if (translated.ok) return this.#conversation.say({ ...request, ...translated.value });
    // Cancel any plan that awaits confirmation, by passing the conversation a sentence without calls, which it rejects.
    await this.#conversation.say({ calls: [] });
    return refused(translated.problem.what, translated.problem.next);
  }
}

/** The command line equivalent to a request. */
function formatCommandLine({
  verb,
  text,
  target,
  capability,
  sample,
  strategy,
  stages,
  count: number,
}: MeshCommandRequest): string {
  const quotedText = text === undefined ? '' : ` "${text}"`;
  if (verb === 'say') return `skein mesh${quotedText}`;
  const prefix = MESH_SUBCOMMANDS.has(verb) ? 'mesh ' : '';
  const countArg = number === undefined ? '' : verb === 'kill' ? ` ${number}%` : ` ${number}`;
  const targetArg =
    target === undefined || (target === 'mesh' && verb === 'kill')
      ? ''
      : ['broadcast', 'ask', 'delegate'].includes(verb)
        ? ` --to ${target}`
        : ` ${target}`;
  const capabilityArg =
    capability === undefined ? '' : /^(ex|in)clude$/.test(verb) ? ` ${capability}` : ` --capability ${capability}`;
  const strategyArgs = `${strategy === undefined ? '' : ` --strategy ${strategy}`}${stages === undefined ? '' : ` --stages ${stages.join(',')}`}`;
  return `skein ${prefix}${verb}${quotedText}${countArg}${targetArg}${capabilityArg}${sample === undefined ? '' : ` --sample ${sample}`}${strategyArgs}`;
}
