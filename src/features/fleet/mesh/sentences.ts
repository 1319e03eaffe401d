/**
 * Answers an operator's natural-language commands (`skein mesh "..."`) about the members of a
 * fleet's mesh. Questions are answered at once. A change runs only after a confirmation: a
 * quarantine excludes members from new operations, and a heal ends the quarantine. So does a
 * broadcast, a question to the members or a task, because each may cost money.
 *
 * `parseSentence` or a model turns a sentence into `Call`s, each of which names a command (`tool`)
 * and its targets.
 */
import { SkeinError } from '../../../core/kernel/index.ts';
import type { MeshHealth } from './core/index.ts';
import type { Call, Scope } from './natural-language/calls.ts';
import {
  LENGTH_MAX,
  nearestCommands,
  parseSentence,
  type Reading,
} from './natural-language/grammar.ts';
import { selectorNames } from './cascade.ts';
import { parseExclusion } from './routing/routing-methods.ts';
import {
  describeHours,
  describeRoutingChange,
  isRoutingChange,
  type RoutingChange,
  runRoutingChange,
} from './routing/routing-sentences.ts';
import type { FleetMesh, MeshMember } from './types.ts';

const SHOWN_MAX = 10;
/**
 * The parser accepts only numbered targets, so each name is replaced by an alias such as
 * `agent/9000000`. This is the first number.
 */
const FIRST_ALIAS = 9_000_000;
/** Matches a word, with an optional kind before it, as in "cluster a" or "member/b". */
const NAME = /(?:\b(sector|node|cluster|agent|member)[ /])?(\w(?:[\w.@/-]*\w)?)/gi;
const QUOTED = `"[^"]+"|\u201c[^\u201d]+\u201d|\\B'[^']+'\\B`;
/** Matches a name, or a quoted text, in which nothing is a name. */
const NAME_OR_QUOTED = new RegExp(`${QUOTED}|${NAME.source}`, 'gi');
/**
 * The parser knows neither questions nor tasks. They are whole sentences, and are given to it in
 * the form of a broadcast.
 */
const ASK = new RegExp(
  `^(?:please )?ask(?: (?<sample>[1-9]\\d{0,8}) (?:members?|agents?)(?: (?:in|of) (?<within>[^"\u201c']+?))?| (?<to>[^"\u201c']+?))?:? (?<text>${QUOTED})[.!?]?$`,
  'i',
);
const DELEGATE = new RegExp(
  `^(?:please )?(?:delegate|assign):? (?<text>${QUOTED})(?: to (?<to>[^"\u201c']+))?[.!]?$`,
  'i',
);

interface Change {
  readonly method: 'heal' | 'quarantine';
  /** The names of members, clusters and sectors. */
  readonly names: readonly string[];
}

/** A broadcast, a question or a task. Without `names`, it is for all members. */
export interface TextChange {
  readonly method: 'broadcast' | 'ask' | 'delegate';
  readonly text: string;
  readonly names?: readonly string[];
  readonly sample?: number;
}

/** The conversation state that carries over to the next sentence. It is plain JSON. */
export interface MeshConversation {
  /** What "it" and "them" refer to. */
  readonly topic: readonly string[];
  /** The changes that a confirmation will run. */
  readonly plan: readonly (Change | TextChange | RoutingChange)[];
}

/**
 * Answers one sentence. Returns the lines to print (`says`) and the next state of the conversation.
 * `send` carries out a confirmed broadcast, question or task, and describes its result. With
 * `translate`, a model reads the sentence instead of the grammar.
 *
 * @throws SkeinError with the code `unclear` if any part of the sentence is not understood. Nothing
 *   has changed then.
 */
export async function answerSentence(
  mesh: FleetMesh,
  text: string,
  before: MeshConversation,
  send: (change: TextChange) => Promise<readonly string[]>,
  translate?: (sentence: string) => Promise<Reading>,
): Promise<MeshConversation & { readonly says: readonly string[] }> {
  // A yes or a no never reaches the model, so only the operator can confirm a plan.
  const isForModel = text.length <= LENGTH_MAX && !['yes', 'no'].includes(parseSentence(text).kind);
  const translated = isForModel ? await translate?.(text) : undefined;
  const interpreter = new SentenceInterpreter(
    ...(await Promise.all([mesh.members(), mesh.status()])),
    before.topic,
  );
  const reading = translated ?? interpreter.read(text);
  // `no` means that the operator declined the pending plan, and `refused` that the parser rejected
  // the sentence.
  if (reading.kind === 'no') return { says: ['no action taken'], topic: before.topic, plan: [] };
  if (reading.kind === 'refused') {
    const commands = nearestCommands(text);
    const advice = commands.length === 0 ? '' : `; see ${commands.join(', or ')}`;
    throw unclearError(
      `did not understand the sentence: ${reading.why || 'check its words and the names in it'}${advice}`,
    );
  }
  const says = reading.calls.flatMap((call) => interpreter.answer(call, text));
  const { topic } = interpreter;
  const plan = reading.calls.length === 0 ? before.plan : interpreter.plan;
  if (plan.length === 0 && reading.calls.length === 0) {
    throw unclearError('there is no pending action to confirm');
  }
  if (plan.length === 0) return { says, topic, plan };
  // Run the plan only if the operator confirmed it, and it is the same plan that was shown before.
  if (reading.kind !== 'yes' || JSON.stringify(plan) !== JSON.stringify(before.plan)) {
    return {
      says: [
        ...says,
        ...plan.map((change) => interpreter.describe(change)),
        'reply "do it" to confirm',
      ],
      topic,
      plan,
    };
  }
  const run = async (change: Change | TextChange): Promise<readonly string[]> =>
    'text' in change
      ? send(change)
      : [
          `${change.method === 'heal' ? 'released' : 'quarantined'}: ${formatNames(await mesh[change.method](change.names)) || 'no member'}`,
        ];
  const results: (readonly string[])[] = [];
  for (const change of plan) {
    results.push(await (isRoutingChange(change) ? runRoutingChange(mesh, change) : run(change)));
  }
  return { says: [...says, ...results.flat()], topic, plan: [] };
}

/** A snapshot of the mesh, against which one sentence is parsed and answered. */
class SentenceInterpreter {
  topic: readonly string[];
  readonly plan: (Change | TextChange | RoutingChange)[] = [];
  readonly #all: readonly MeshMember[];
  readonly #members: readonly MeshMember[];
  readonly #health: MeshHealth;
  readonly #known: ReadonlySet<string>;
  /** The agents that handle messages. They can be sent a text, but not quarantined. */
  readonly #handling: ReadonlySet<string>;
  /** What the broadcast that the parser finds stands for, if it is a question or a task. */
  #sending: Partial<Pick<TextChange, 'method' | 'sample'>> = {};
  readonly #aliases = new Map<string, string>();

  constructor(members: readonly MeshMember[], health: MeshHealth, topic: readonly string[]) {
    this.#members = members.filter(({ sector }) => sector !== undefined);
    this.#all = members;
    this.#health = health;
    this.#known = new Set([
      ...this.#members.flatMap(selectorNames),
      ...health.sectors.map(({ name }) => name),
    ]);
    this.#handling = new Set(
      members.flatMap(({ name, sector }) => (sector === undefined ? name : [])),
    );
    this.topic = topic;
  }

  /**
   * Parses a sentence. A member may be called `status`, so a bare word (one without "member",
   * "node" or the like before it) is treated as a name only if the sentence does not parse
   * otherwise.
   */
  read(sentence: string): Reading {
    const [asked, delegated] = [ASK, DELEGATE].map(
      (pattern) => pattern.exec(sentence.trim())?.groups,
    );
    const { text: quoted, sample, within, to = within } = asked ?? delegated ?? {};
    if (quoted !== undefined) {
      this.#sending = {
        method: asked ? 'ask' : 'delegate',
        ...(sample && { sample: Number(sample) }),
      };
    }
    const text =
      quoted === undefined ? sentence : `broadcast ${quoted}${to === undefined ? '' : ` to ${to}`}`;
    const parse = (withBareNames: boolean): Reading =>
      parseSentence(
        text.replaceAll(
          NAME_OR_QUOTED,
          (phrase, kind: string | undefined, word: string | undefined) => {
            if (word === undefined) return phrase;
            const group = kind?.toLowerCase().replace('node', 'sector');
            const name = group === 'sector' || group === 'cluster' ? `${group}/${word}` : word;
            if (
              !(this.#known.has(name) || this.#handling.has(name)) ||
              (kind === undefined && !withBareNames)
            ) {
              return phrase.replace(/^member(?=s?$)/i, 'agent');
            }
            const alias = `agent/${FIRST_ALIAS + this.#aliases.size}`;
            this.#aliases.set(alias, name);
            return alias;
          },
        ),
      );
    const plain = parse(false);
    return plain.kind === 'refused' ? parse(true) : plain;
  }

  /** Answers a question, or adds a change to the plan. */
  answer(call: Call, sentence: string): string[] {
    const { tool } = call;
    // In a fleet's mesh, `thaw` is the same as a heal, and `freeze` and `route_around` both
    // quarantine.
    if (tool === 'heal' || tool === 'thaw' || tool === 'freeze' || tool === 'route_around') {
      this.topic = this.#resolve(call.input);
      if (this.topic.length === 0) throw unclearError('no member matches');
      this.plan.push({
        method: tool === 'heal' || tool === 'thaw' ? 'heal' : 'quarantine',
        names: this.topic,
      });
      return [];
    }
    if (tool === 'broadcast' || tool === 'ask' || tool === 'delegate') {
      const { target, text } = call.input;
      // Outside quotation marks, names have been replaced by aliases. A model must not send words
      // of its own.
      if (!sentence.includes(text)) throw unclearError('put the message in quotation marks');
      const agent = this.#aliases.get(target) ?? target;
      const names =
        target === 'mesh'
          ? undefined
          : this.#handling.has(agent)
            ? [agent]
            : this.#namesFor(target);
      if (names?.length === 0) throw unclearError('no member matches');
      this.plan.push({ method: tool, ...this.#sending, text, ...(names && { names }) });
      return [];
    }
    if (tool === 'exclude' || tool === 'include') {
      this.plan.push({
        method: tool,
        exclusion: parseExclusion(tool, call.input.class, call.input.capability),
      });
      return [];
    }
    if (tool === 'calibrate') {
      this.plan.push({ method: tool });
      return [];
    }
    if (this.plan.length > 0) {
      throw unclearError(
        'only another change can follow a change: say the rest after confirming it',
      );
    }
    if (tool === 'on_call') return describeHours(this.#all);
    if (tool === 'slowest') {
      const slowest = this.#members
        .toSorted((a, b) => (b.impedanceMs ?? 0) - (a.impedanceMs ?? 0))
        .slice(0, 3);
      this.topic = slowest.map(({ name }) => name);
      return slowest.length === 0
        ? ['no members']
        : slowest.map(({ name, impedanceMs }) => `${name}: ${impedanceMs?.toFixed(1) ?? '?'} ms`);
    }
    const targets = 'targets' in call.input ? call.input.targets : undefined;
    this.topic = this.#resolve({ targets: targets ?? ['mesh'] });
    const members = this.#membersMatching(this.topic);
    if (tool === 'conflicts') {
      const selectedKeys = new Set(members.map(({ sector, name }) => `${sector} ${name}`));
      const open = this.#health.conflicts.filter(({ sector, member }) =>
        selectedKeys.has(`${sector} ${member}`),
      );
      this.topic = open.map(({ member }) => member);
      return [
        `open conflicts: ${open.length}`,
        ...truncateLines(open.map(({ member, type, detail }) => `${member}, ${type}: ${detail}`)),
      ];
    }
    const quarantined = members.filter(({ state }) => state === 'quarantined');
    const sectors = this.#health.sectors.filter(
      ({ name, lost }) => lost > 0 && this.topic.includes(name),
    );
    const tripped = new Set(
      members.flatMap(({ cluster, breaker }) =>
        breaker === 'closed' ? [] : `${cluster}: its breaker is ${breaker}`,
      ),
    );
    return [
      `${formatNames(this.topic)}: ${members.length - quarantined.length} of ${members.length} members up; the mesh is in mode ${this.#health.mode}`,
      ...truncateLines([
        ...sectors.map(
          ({ name, lost, reachable }) => `${name}: ${lost} lost${reachable ? '' : ', unreachable'}`,
        ),
        ...tripped,
        ...quarantined.map(({ name, reason }) => `${name} is quarantined: ${reason}`),
      ]),
    ];
  }

  describe(change: Change | TextChange | RoutingChange): string {
    if (isRoutingChange(change)) return describeRoutingChange(change, this.#all);
    if ('text' in change) {
      const { method, text, names, sample } = change;
      const whom = {
        broadcast: 'to all members',
        ask: sample ? `${sample} members` : 'a sample of the members',
        delegate: 'to one member',
      };
      return `${method} ${whom[method]}${names ? ` of ${formatNames(names)}` : ''}: ${JSON.stringify(text)}`;
    }
    const { method, names } = change;
    const effect =
      method === 'heal'
        ? 'end every quarantine and close the breakers'
        : 'no new action or gather until healed';
    return `${method} ${formatNames(names)} (${this.#membersMatching(names).length} of ${this.#members.length} members): ${effect}`;
  }

  /**
   * Returns the names for `targets` without `except`. If a cluster, sector or agent contains an
   * excluded member, its name is replaced by those of its other members. `selectorNames` lists the
   * names that select a member: its own, and those of its cluster, its sector and the agent that it
   * is an instance of.
   */
  #resolve({ targets, except = [] }: Scope): string[] {
    const namesIn = (list: readonly string[]): string[] => [
      ...new Set(list.flatMap((target) => this.#namesFor(target))),
    ];
    if (except.length === 0) return namesIn(targets);
    const excludedMembers = new Set(this.#membersMatching(namesIn(except)));
    const excludedSelectors = new Set([...excludedMembers].flatMap(selectorNames));
    const { whole = [], split = [] } = Object.groupBy(namesIn(targets), (name) =>
      excludedSelectors.has(name) ? 'split' : 'whole',
    );
    const remainingMembers = this.#membersMatching(split).flatMap((member) =>
      excludedMembers.has(member) ? [] : member.name,
    );
    const ambiguousName = remainingMembers.find((name) => excludedSelectors.has(name));
    if (ambiguousName !== undefined) {
      throw unclearError(
        `members of several nodes are called ${ambiguousName}: name sectors or clusters instead`,
      );
    }
    return [...whole, ...remainingMembers];
  }

  #namesFor(target: string): readonly string[] {
    if (target === 'mesh') return this.#health.sectors.map(({ name }) => name);
    if (target.startsWith('class/')) {
      return this.#members.flatMap((member) =>
        `class/${member.class}` === target ? member.name : [],
      );
    }
    if (target === 'it' || target === 'them') {
      if (this.topic.length === 0) {
        throw unclearError(`"${target}" refers to nothing: name a member, cluster or sector`);
      }
      return this.topic;
    }
    const name = this.#aliases.get(target) ?? target;
    if (this.#handling.has(name)) {
      throw unclearError(`${name} handles messages: use skein status or skein halt for it`);
    }
    if (!this.#known.has(name)) throw unclearError(`this mesh has no ${name}`);
    return [name];
  }

  #membersMatching(names: readonly string[]): MeshMember[] {
    const named = new Set(names);
    return this.#members.filter((member) => selectorNames(member).some((name) => named.has(name)));
  }
}

function truncateLines(lines: readonly string[]): readonly string[] {
  return lines.length > SHOWN_MAX
    ? [...lines.slice(0, SHOWN_MAX), `and ${lines.length - SHOWN_MAX} more`]
    : lines;
}

function formatNames(names: readonly string[]): string {
  return truncateLines(names).join(', ');
}

function unclearError(message: string): SkeinError {
  return new SkeinError('unclear', message);
}
