/**
 * Answers an operator's natural-language commands (`skein mesh "..."`) about the members of a fleet's mesh. Questions are
 * answered at once. A change runs only after a confirmation: a quarantine excludes members from new operations, and a heal ends
 * the quarantine.
 *
 * `parseSentence` turns a sentence into `Call`s, each of which names a command (`tool`) and its targets. That parser was written
 * for the numbered mesh (`openMesh`), whose agents have numbers instead of names.
 */
import { SkeinError } from '../../../core/kernel/index.ts';
import type { MeshHealth } from '../../mesh/core/index.ts';
import type { Call, Scope } from '../../mesh/natural-language/calls.ts';
import { parseSentence, type Reading } from '../../mesh/natural-language/grammar.ts';
import { selectorNames } from './cascade.ts';
import type { FleetMesh, MeshMember } from './types.ts';

const SHOWN_MAX = 10;
/**
 * The parser accepts only numbered targets, so each name is replaced by an alias such as `agent/9000000`. This is the first
 * number.
 */
const FIRST_ALIAS = 9_000_000;
/** Matches a word, with an optional kind before it, as in "cluster a" or "member/b". */
const NAME = /(?:\b(sector|node|cluster|agent|member)[ /])?(\w(?:[\w.@/-]*\w)?)/gi;

interface Change {
  readonly method: 'heal' | 'quarantine';
  /** The names of members, clusters and sectors. */
  readonly names: readonly string[];
}

/** The conversation state that carries over to the next sentence. It is plain JSON. */
export interface MeshConversation {
  /** What "it" and "them" refer to. */
  readonly topic: readonly string[];
  /** The changes that a confirmation will run. */
  readonly plan: readonly Change[];
}

/**
 * Answers one sentence. Returns the lines to print (`says`) and the next state of the conversation.
 *
 * @throws SkeinError with the code `unclear` if any part of the sentence is not understood. Nothing has changed then.
 */
export async function answerSentence(
  mesh: FleetMesh,
  text: string,
  before: MeshConversation,
): Promise<MeshConversation & { readonly says: readonly string[] }> {
  const interpreter = new SentenceInterpreter(...(await Promise.all([mesh.members(), mesh.status()])), before.topic);
  const reading = interpreter.read(text);
  // `no` means that the operator declined the pending plan, and `refused` that the parser rejected the sentence.
  if (reading.kind === 'no') return { says: ['no action taken'], topic: before.topic, plan: [] };
  if (reading.kind === 'refused')
    throw unclearError(`did not understand the sentence: ${reading.why || 'check its words and the names in it'}`);
  const says = reading.calls.flatMap((call) => interpreter.answer(call));
  const { topic } = interpreter;
  const plan = reading.calls.length === 0 ? before.plan : interpreter.plan;
  if (plan.length === 0 && reading.calls.length === 0) throw unclearError('there is no pending action to confirm');
  if (plan.length === 0) return { says, topic, plan };
  // Run the plan only if the operator confirmed it, and it is the same plan that was shown before.
  if (reading.kind !== 'yes' || JSON.stringify(plan) !== JSON.stringify(before.plan))
    return { says: [...says, ...plan.map((change) => interpreter.describe(change)), 'reply "do it" to confirm'], topic, plan };
  for (const { method, names } of plan)
    // oxlint-disable-next-line no-await-in-loop -- in the order of the sentence
    says.push(`${method === 'heal' ? 'released' : 'quarantined'}: ${formatNames(await mesh[method](names)) || 'no member'}`);
  return { says, topic, plan: [] };
}

/** A snapshot of the mesh, against which one sentence is parsed and answered. */
class SentenceInterpreter {
  topic: readonly string[];
  readonly plan: Change[] = [];
  readonly #members: readonly MeshMember[];
  readonly #health: MeshHealth;
  readonly #known: ReadonlySet<string>;
  readonly #aliases = new Map<string, string>();

  constructor(members: readonly MeshMember[], health: MeshHealth, topic: readonly string[]) {
    this.#members = members.filter(({ sector }) => sector !== undefined);
    this.#health = health;
    this.#known = new Set([...this.#members.flatMap(selectorNames), ...health.sectors.map(({ name }) => name)]);
    this.topic = topic;
  }

  /**
   * Parses a sentence. A member may be called `status`, so a bare word (one without "member", "node" or the like before it) is
   * treated as a name only if the sentence does not parse otherwise.
   */
  read(text: string): Reading {
    const parse = (withBareNames: boolean): Reading =>
      parseSentence(
        text.replaceAll(NAME, (phrase, kind: string | undefined, word: string) => {
          const group = kind?.toLowerCase().replace('node', 'sector');
          const name = group === 'sector' || group === 'cluster' ? `${group}/${word}` : word;
          if (!this.#known.has(name) || (kind === undefined && !withBareNames)) return phrase.replace(/^member(?=s?$)/i, 'agent');
          const alias = `agent/${FIRST_ALIAS + this.#aliases.size}`;
          this.#aliases.set(alias, name);
          return alias;
        }),
      );
    const plain = parse(false);
    return plain.kind === 'refused' ? parse(true) : plain;
  }

  /** Answers a question, or adds a change to the plan. */
  answer(call: Call): string[] {
    const { tool } = call;
    // In a fleet's mesh, `thaw` is the same as a heal, and `freeze` and `route_around` both quarantine.
    if (tool === 'heal' || tool === 'thaw' || tool === 'freeze' || tool === 'route_around') {
      this.topic = this.#resolve(call.input);
      if (this.topic.length === 0) throw unclearError('no member matches');
      this.plan.push({ method: tool === 'heal' || tool === 'thaw' ? 'heal' : 'quarantine', names: this.topic });
      return [];
    }
    if (tool === 'broadcast') throw unclearError('members take contracts instead of text: use skein mesh act CONTRACT JSON');
    if (this.plan.length > 0) throw unclearError('only a heal or a freeze can follow a change: say the rest after confirming it');
    if (tool === 'slowest') {
      const slowest = this.#members.toSorted((a, b) => (b.impedanceMs ?? 0) - (a.impedanceMs ?? 0)).slice(0, 3);
      this.topic = slowest.map(({ name }) => name);
      return slowest.length === 0
        ? ['no members']
        : slowest.map(({ name, impedanceMs }) => `${name}: ${impedanceMs?.toFixed(1) ?? '?'} ms`);
    }
    if (tool !== 'status' && tool !== 'conflicts' && tool !== 'incidents')
      throw unclearError(`"${tool.replace('_', ' ')}" works only in a numbered mesh`);
    this.topic = this.#resolve({ targets: call.input.targets ?? ['mesh'] });
    const members = this.#membersMatching(this.topic);
    if (tool === 'conflicts') {
      const selectedKeys = new Set(members.map(({ sector, name }) => `${sector} ${name}`));
      const open = this.#health.conflicts.filter(({ sector, member }) => selectedKeys.has(`${sector} ${member}`));
      this.topic = open.map(({ member }) => member);
      return [
        `open conflicts: ${open.length}`,
        ...truncateLines(open.map(({ member, type, detail }) => `${member}, ${type}: ${detail}`)),
      ];
    }
    const quarantined = members.filter(({ state }) => state === 'quarantined');
    const sectors = this.#health.sectors.filter(({ name, lost }) => lost > 0 && this.topic.includes(name));
    const tripped = new Set(
      members.flatMap(({ cluster, breaker }) => (breaker === 'closed' ? [] : `${cluster}: its breaker is ${breaker}`)),
    );
    return [
      `${formatNames(this.topic)}: ${members.length - quarantined.length} of ${members.length} members up; the mesh is in mode ${this.#health.mode}`,
      ...truncateLines([
        ...sectors.map(({ name, lost, reachable }) => `${name}: ${lost} lost${reachable ? '' : ', unreachable'}`),
        ...tripped,
        ...quarantined.map(({ name, reason }) => `${name} is quarantined: ${reason}`),
      ]),
    ];
  }

  describe({ method, names }: Change): string {
    const effect = method === 'heal' ? 'end every quarantine and close the breakers' : 'no new action or gather until healed';
    return `${method} ${formatNames(names)} (${this.#membersMatching(names).length} of ${this.#members.length} members): ${effect}`;
  }

  /**
   * Returns the names for `targets` without `except`. If a cluster, sector or agent contains an excluded member, its name is
   * replaced by those of its other members. `selectorNames` lists the names that select a member: its own, and those of its
   * cluster, its sector and the agent that it is an instance of.
   */
  #resolve({ targets, except = [] }: Scope): string[] {
    const namesIn = (list: readonly string[]): string[] => [...new Set(list.flatMap((target) => this.#namesFor(target)))];
    if (except.length === 0) return namesIn(targets);
    const excludedMembers = new Set(this.#membersMatching(namesIn(except)));
    const excludedSelectors = new Set([...excludedMembers].flatMap(selectorNames));
    const { whole = [], split = [] } = Object.groupBy(namesIn(targets), (name) =>
      excludedSelectors.has(name) ? 'split' : 'whole',
    );
    const remainingMembers = this.#membersMatching(split).flatMap((member) => (excludedMembers.has(member) ? [] : member.name));
    const ambiguousName = remainingMembers.find((name) => excludedSelectors.has(name));
    if (ambiguousName !== undefined)
      throw unclearError(`members of several nodes are called ${ambiguousName}: name sectors or clusters instead`);
    return [...whole, ...remainingMembers];
  }

  #namesFor(target: string): readonly string[] {
    if (target === 'mesh') return this.#health.sectors.map(({ name }) => name);
    if (target.startsWith('class/'))
      return this.#members.flatMap((member) => (`class/${member.class}` === target ? member.name : []));
    if (target === 'it' || target === 'them') {
      if (this.topic.length === 0) throw unclearError(`"${target}" refers to nothing: name a member, cluster or sector`);
      return this.topic;
    }
    const name = this.#aliases.get(target) ?? target;
    if (!this.#known.has(name)) throw unclearError(`this mesh has no ${name}`);
    return [name];
  }

  #membersMatching(names: readonly string[]): MeshMember[] {
    const named = new Set(names);
    return this.#members.filter((member) => selectorNames(member).some((name) => named.has(name)));
  }
}

function truncateLines(lines: readonly string[]): readonly string[] {
  return lines.length > SHOWN_MAX ? [...lines.slice(0, SHOWN_MAX), `and ${lines.length - SHOWN_MAX} more`] : lines;
}

function formatNames(names: readonly string[]): string {
  return truncateLines(names).join(', ');
}

function unclearError(message: string): SkeinError {
  return new SkeinError('unclear', message);
}
