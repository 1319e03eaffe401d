/**
 * Handles an operator's natural-language commands to a mesh, such as `skein mesh "heal sector 7"`.
 *
 * A sentence is parsed into *calls*, each of which is a question or a change. Questions are answered at once. A change becomes a
 * `Plan`, which has a description (`says`) and a function (`act`). The plan is shown, and runs only when the next sentence
 * confirms it. An answer can also *suggest* a plan, in a line that is called an *offer*. The conversation keeps the one pending
 * plan, and the *topic*: what "it" and "them" refer to.
 */
import type { MeshCommandReply, MeshCommandRequest, Line } from './commands/types.ts';
import { slowestAgents, stuckAgents } from './commands/slow-agents.ts';
import { refused } from './format.ts';
import type { LiveMesh } from './live-mesh.ts';
import { type Call, checkCalls, isChange, type ReadCall } from '../../features/mesh/natural-language/calls.ts';
import { nearestCommands, parseSentence, type Reading } from '../../features/mesh/natural-language/grammar.ts';
import { inOrder, type Plan, Planner, type RunCommand } from './natural-language/plans.ts';
import { NO_TOPIC, resolveTargets, type Topic, UnclearSentenceError } from './natural-language/references.ts';

/** A plan that awaits confirmation, until the time `until`. */
interface Pending {
  readonly steps: readonly Plan[];
  readonly until: number;
  /**
   * Where the plan was shown. It can be confirmed only there.
   *
   * Null means that this plan is a suggestion that has replaced a plan that the operator asked for. A yes could mean either of
   * the two, so it only shows this plan again.
   */
  readonly seenIn: 'terminal' | 'console' | null;
  readonly isSuggestion: boolean;
}

/** How long a plan can be confirmed, and how long a pronoun can refer to the previous answer. */
const REMEMBERED_MS = 300_000;
const DO_IT = 'skein mesh "do it"';
const EXAMPLES = `skein mesh "what's happening in sector 7?", "what are they stuck on?", "heal sector 7", "do it"`;

export class Conversation {
  readonly #mesh: LiveMesh;
  readonly #run: RunCommand;
  readonly #planner: Planner;
  #topic: Topic & { readonly until: number } = { ...NO_TOPIC, until: 0 };
  #pending: Pending | null = null;
  #queue: Promise<unknown> = Promise.resolve();

  constructor(live: LiveMesh, run: RunCommand) {
    this.#mesh = live;
    this.#run = run;
    this.#planner = new Planner(live, run);
  }

  /** Sets what "it" and "them" refer to. */
  about(targets: readonly string[], agents: readonly number[] = []): void {
    this.#topic = { targets, agents, until: Date.now() + REMEMBERED_MS };
  }

  /** Makes healing the target the pending plan, and returns the line that offers it. */
  suggestHeal(target: string): Line {
    return this.#suggest(this.#planner.commands(`heal ${target}`, [{ verb: 'heal', target }], [target]));
  }

  /** Makes routing around the agents the pending plan, and returns the line that offers it. */
  suggestRouteAround(agents: readonly number[]): Line {
    return this.#suggest(this.#planner.routeAround(agents.map((agent) => `agent/${agent}`)));
  }

  /**
   * Handles one sentence. If a model has translated it, `calls` and `reason` are the model's tool calls and reply. `tightens` is
   * set for the web console, which may stop work but not lift a restriction.
   */
  async say({ text = '', calls, reason = '', tightens = false }: Omit<MeshCommandRequest, 'verb'>): Promise<MeshCommandReply> {
    const reading = calls === undefined ? parseSentence(text) : readCalls(calls, reason);
    // Sentences are interpreted one at a time, but a confirmed plan may run for minutes and must not hold up the next.
    const interpreted = this.#queue.then(() => this.#interpret(text, reading, tightens));
    this.#queue = interpreted.catch(() => {});
    try {
      const answer = await interpreted;
      return typeof answer === 'function' ? await answer() : answer;
    } catch (error) {
      if (!(error instanceof UnclearSentenceError)) throw error;
      this.about([]);
      this.#pending = null;
      const nearest = nearestCommands(text);
      return refused(error.message, nearest.length === 0 ? EXAMPLES : nearest.join(', or '));
    }
  }

  /**
   * Interprets a parsed sentence (`reading`). If its plan is confirmed or changes nothing, returns a function that runs the plan.
   * Otherwise returns the reply, which usually asks for confirmation.
   */
  async #interpret(
    text: string,
    reading: Reading,
    tightens: boolean,
  ): Promise<MeshCommandReply | (() => Promise<MeshCommandReply>)> {
    const pending = this.#unexpiredPending;
    this.#pending = null; // only the next sentence can confirm a plan
    if (reading.kind === 'no') return { ok: true, says: [{ text: 'no action taken', tone: 'dim' }] };
    if (reading.kind === 'refused') {
      const shown = text.length > 80 ? `${text.slice(0, 80).toWellFormed()}...` : text;
      throw new UnclearSentenceError(`did not understand "${shown}"${reading.why === '' ? '' : `: ${reading.why}`}`);
    }
    const origin = tightens ? 'console' : 'terminal';
    const { calls } = reading;
    if (calls.length === 0 && pending === null) return refused('there is no pending action to confirm', EXAMPLES);
    // A sentence without calls is a bare yes, which refers to the pending plan.
    const { answers, steps } = calls.length === 0 ? { answers: [], steps: pending!.steps } : await this.#prepare(calls);
    const suggested = this.#unexpiredPending;
    const isConfirmed = reading.kind === 'yes' && pending?.seenIn === origin && planKey(steps) === planKey(pending.steps);
    const runsNow = isConfirmed || steps.every(({ isEmpty }) => isEmpty === true);
    // Answering a question in this sentence may have produced a suggestion, but only one plan can be pending.
    // - If the sentence's own plan needs confirmation, that plan becomes pending, and the suggestion is dropped.
    // - If the sentence's own plan runs now, the suggestion stays pending, unless it is the same plan.
    // Only the offer of a suggestion that stays is shown.
    const isSuggesting = runsNow && suggested !== null && planKey(suggested.steps) !== planKey(steps);
    const offer = isSuggesting ? answers.flatMap(({ says }) => says).findLast(isOffer) : undefined;
    const shown = answers.map((answer) => ({ ...answer, says: answer.says.filter((line) => line === offer || !isOffer(line)) }));
    this.#pending = offer === undefined ? null : { ...suggested!, seenIn: origin };
    if (tightens && steps.some(({ loosens }) => loosens === true)) {
      return refused('this must be confirmed in a terminal', 'say it again there, with skein mesh "..."');
    }
    if (runsNow) return () => inOrder([...shown.map((answer) => async () => answer), ...steps.map((step) => () => step.act())]);
    this.#pending = { steps, until: Date.now() + REMEMBERED_MS, seenIn: origin, isSuggestion: false };
    const says: Line[] = [
      ...shown.flatMap((answer) => answer.says),
      ...steps.filter((step) => step.says !== '').map((step, i) => ({ text: `${i === 0 ? '' : 'then '}${step.says}` })),
      { text: 'reply "do it" to confirm', tone: 'dim' },
    ];
    return { ok: true, says, next: DO_IT };
  }

  /** Answers the questions that precede the first change, and turns the remaining calls into the steps of a plan. */
  async #prepare(calls: readonly Call[]): Promise<{ readonly answers: MeshCommandReply[]; readonly steps: readonly Plan[] }> {
    const answers: MeshCommandReply[] = [];
    const steps: Plan[] = [];
    for (const call of calls) {
      const topic = this.#topic.until > Date.now() ? this.#topic : NO_TOPIC;
      if (isChange(call)) {
        const plan = await this.#planner.plan(call, topic);
        steps.push(plan);
        this.about(plan.targets);
        continue;
      }
      const named = call.tool === 'recent' ? undefined : call.input.targets;
      // A question without targets is about the whole mesh. So is "What are they stuck on?" if there is no topic yet.
      const isAboutAll = named === undefined || (call.tool === 'stuck' && named[0] === 'them' && isBlank(topic));
      const targets = isAboutAll ? [] : resolveTargets(this.#mesh, topic, { targets: named });
      const act = (): Promise<MeshCommandReply> => this.#answerQuestion(call, targets);
      // A question that follows a change becomes a step of the plan, and is answered after that change. A question about stuck
      // agents is the exception: it is answered now, because it explains why the change is needed.
      if (steps.length > 0 && call.tool !== 'stuck') {
        const says = `show ${call.tool.replace('_', ' ')}${targets.length === 0 ? '' : ` of ${targets.join(', ')}`}`;
        // The step changes nothing, so it needs no confirmation (`isEmpty`) and adds nothing to the plan's key.
        steps.push({ says, key: '', targets, isEmpty: true, act });
        this.about(targets);
        continue;
      }
      const answer = await act();
      if (!answer.ok) throw new UnclearSentenceError(answer.says.findLast(({ tone }) => tone === 'alarm')!.text);
      answers.push(answer);
    }
    return { answers, steps };
  }

  async #answerQuestion(call: ReadCall, targets: readonly string[]): Promise<MeshCommandReply> {
    this.about(targets);
    switch (call.tool) {
      case 'status':
      case 'conflicts': {
        const more = call.tool === 'conflicts' ? { open: true, count: 10 } : {};
        const answer = await inOrder(targets.map((target) => () => this.#run({ verb: call.tool, target, ...more })));
        if (targets.length === 1) return answer;
        // With several targets, each status may have its own suggestion, and a yes could mean any of them. Drop them all.
        this.about(targets);
        this.#pending = null;
        return { ...answer, says: answer.says.filter((line) => !isOffer(line)) };
      }
      case 'slowest': {
        const { agents, answer } = await slowestAgents(this.#mesh);
        this.about([], agents);
        return answer;
      }
      case 'stuck': {
        const { agents, jobs, answer } = await stuckAgents(this.#mesh, targets);
        if (agents.length === 0) return answer;
        this.about(targets, agents);
        const offer = jobs.length > 0 ? this.#suggest(this.#planner.reassign(jobs)) : this.suggestRouteAround(agents);
        return { ...answer, says: [...answer.says, offer] };
      }
      case 'recent':
        return this.#run({ verb: 'recent', minutes: call.input.minutes });
      case 'on_call':
        return this.#run({ verb: 'people' });
      case 'last_broadcast':
        return this.#run({ verb: 'last-broadcast' });
      case 'incidents':
      case 'jobs':
      case 'kpis':
      case 'daily':
        return this.#run({ verb: call.tool });
    }
  }

  #suggest(plan: Plan): Line {
    const replaced = this.#unexpiredPending;
    // If this displaces a plan that the operator asked for, directly or through earlier suggestions, a yes is ambiguous.
    const seenIn = replaced !== null && (!replaced.isSuggestion || replaced.seenIn === null) ? null : 'terminal';
    this.#pending = { steps: [plan], until: Date.now() + REMEMBERED_MS, seenIn, isSuggestion: true };
    return { text: `to ${plan.says}, run: ${DO_IT}` };
  }

  get #unexpiredPending(): Pending | null {
    return this.#pending !== null && this.#pending.until > Date.now() ? this.#pending : null;
  }
}

function readCalls(modelCalls: readonly unknown[], reason: string): Reading {
  const calls = Array.isArray(modelCalls) ? checkCalls(modelCalls) : 'its calls are not a list';
  if (typeof calls === 'string') return { kind: 'refused', why: `the model's answer was rejected: ${calls}` };
  if (calls.length > 0) return { kind: 'calls', calls };
  // The model's reply could falsely claim an action, so it is quoted and attributed to the model.
  return { kind: 'refused', why: `the model chose no command${reason === '' ? '' : ` and replied ${JSON.stringify(reason)}`}` };
}

function isOffer({ text }: Line): boolean {
  return text.endsWith(DO_IT);
}

/** Returns a key that is equal for two plans exactly if they run the same commands. */
function planKey(steps: readonly Plan[]): string {
  return steps.map(({ key }) => key).join('');
}

function isBlank({ targets, agents }: Topic): boolean {
  return targets.length + agents.length === 0;
}
