/**
 * The top tier of a fleet's mesh, above the coordinators of the nodes ("sectors"). It runs
 * two-phase operations, each as a `RootOperation`. It also runs *surveys*, which are member
 * queries: it forwards each to every node, and merges the answers. Its `Census` records each
 * sector's size. The sectors repeat what it knows of their members, so a new root needs no
 * handover. It is a state machine without I/O, whose inputs and effects are described in
 * `machines.ts`.
 */
import { Downlinks, earliest } from './connections.ts';
import { Census } from './health.ts';
import { chunks, LINK_TIMEOUT_MS } from './link.ts';
import type { Machine, RootEffect, RootInput, RootOptions } from './machines.ts';
import type { SectorToRoot } from './messages.ts';
import { findAway, NO_NAMES, Presence } from './presence.ts';
import { type RootContext, RootOperation } from './root-operation.ts';
import type { MemberInfo, SurveyAnswer } from './types.ts';

/**
 * A survey in progress: the node that asked (`caller`), its request (`asked`) and each node's
 * answer so far.
 */
interface Survey {
  readonly caller: string;
  readonly asked: Extract<SectorToRoot, { type: 'survey' }>;
  readonly answers: Map<
    string,
    { members: MemberInfo[]; isComplete: boolean; sectors?: SurveyAnswer['sectors'] }
  >;
}

export class Root implements Machine<RootInput, RootEffect> {
  readonly #options: RootOptions;
  readonly #presence = new Map<string, Presence>();
  readonly #context: RootContext;
  readonly #operations = new Map<string, RootOperation>();
  readonly #surveys = new Map<number, Survey>();
  /** For each node that has not connected yet, the time until which the root waits for it. */
  readonly #awaited = new Map<string, number>();
  #liveNodes: ReadonlySet<string> | undefined;
  /**
   * A new root does not know yet which nodes exist, so no node counts as gone until this time. The
   * first `nodes` input ends that period.
   */
  #startupUntil: number | undefined;
  #polledAt = -Infinity;
  #serial = 0;
  #effects: RootEffect[] = [];

  /** `onlyNode` is set for a root that is embedded in that node's coordinator. */
  constructor(options: RootOptions, onlyNode?: string) {
    this.#options = options;
    const sectors: RootContext['sectors'] = new Downlinks(options, {
      up: (node) => this.#connect(node),
      down: (node, now) => {
        this.#context.census.disconnect(node, now);
        this.#presence.delete(node);
        for (const operation of this.#operations.values()) operation.disconnect(node);
        for (const [query, { caller }] of this.#surveys) {
          if (caller === node) this.#surveys.delete(query);
        }
      },
      message: (node, message, now) => this.#onMessage(node, message as SectorToRoot, now),
    });
    this.#context = {
      sectors,
      onlyNode,
      census: new Census(),
      storeMs: 0,
      extraMs: 0,
      enrolled: (selection) => options.enrolled?.(selection) ?? [],
      presentOn: (node) => this.#presence.get(node)?.snapshot() ?? NO_NAMES,
      nodes: () => [...new Set([...sectors.links.keys(), ...(this.#liveNodes ?? [])])].toSorted(),
      isGone: (node, now) =>
        !sectors.links.has(node) && now >= (this.#awaited.get(node) ?? this.#startupUntil ?? now),
      emit: (effect) => this.#effects.push(effect),
    };
  }

  handle(input: RootInput, now: number): void {
    const waitUntil = now + (this.#options.linkTimeoutMs ?? LINK_TIMEOUT_MS);
    this.#startupUntil ??= waitUntil;
    switch (input.type) {
      case 'frame':
        return this.#context.sectors.receive(input.node, input.frame, now);
      case 'nodes':
        for (const node of input.nodes) {
          if (!this.#liveNodes?.has(node)) this.#awaited.set(node, waitUntil);
        }
        for (const node of this.#liveNodes ?? []) {
          if (input.nodes.includes(node)) continue;
          this.#awaited.delete(node);
          this.#context.sectors.close(node, now);
        }
        this.#liveNodes = new Set(input.nodes);
        this.#startupUntil = -Infinity;
        return;
      case 'recover':
        return void this.#operation(input.id, now);
      default: {
        const operation = this.#operations.get(input.id);
        operation?.stored(input, now);
        if (operation?.isDone) this.#operations.delete(input.id);
      }
    }
  }

  poll(now: number): RootEffect[] {
    const { sectors, isGone, census } = this.#context;
    this.#polledAt = now;
    sectors.expire(now);
    const sizes = census.poll(now);
    if (sizes !== null) {
      for (const node of sectors.links.keys()) sectors.send(node, { type: 'sizes', sizes });
    }
    for (const operation of this.#operations.values()) operation.poll(now);
    for (const [key, { caller, asked, answers }] of this.#surveys) {
      if ([...answers].some(([node, answer]) => !answer.isComplete && !isGone(node, now))) continue;
      const { query } = asked;
      for (const members of chunks(
        [...answers.values()].flatMap((answer) => (answer.isComplete ? answer.members : [])),
      )) {
        sectors.send(caller, { type: 'members', query, members, isLast: false });
      }
      const lost =
        asked.health === true
          ? census.unreachable((node) => answers.get(node)?.isComplete === true)
          : [];
      const health = [...[...answers.values()].flatMap((answer) => answer.sectors ?? []), ...lost];
      const away =
        asked.away &&
        findAway(
          this.#context.enrolled(asked.away),
          Array.from(answers.keys(), (node) => this.#context.presentOn(node)),
        );
      sectors.send(caller, {
        type: 'members',
        query,
        members: [],
        sectors: health,
        ...(away && { away }),
        isLast: true,
      });
      this.#surveys.delete(key);
    }
    const effects = this.#effects;
    this.#effects = [];
    for (const [node, frame] of sectors.flush(now)) effects.push({ type: 'send', node, frame });
    return effects;
  }

  wakeAt(): number {
    const waits = [...this.#awaited.values(), this.#startupUntil ?? Infinity].filter(
      (at) => at > this.#polledAt,
    );
    return Math.min(this.#context.sectors.wakeAt(), earliest(this.#operations.values()), ...waits);
  }

  /**
   * Brings a node that has just connected up to date with the operations and surveys in progress.
   */
  #connect(node: string): void {
    this.#presence.set(node, new Presence());
    for (const operation of this.#operations.values()) operation.syncSector(node);
    for (const [query, { asked, answers }] of this.#surveys) {
      if (answers.get(node)?.isComplete !== false) continue;
      answers.set(node, { members: [], isComplete: false });
      this.#context.sectors.send(node, { ...asked, query });
    }
  }

  #operation(id: string, now: number): RootOperation {
    if (!this.#operations.has(id)) {
      this.#operations.set(
        id,
        new RootOperation(this.#context, id, `${this.#options.incarnation}.${this.#serial++}`, now),
      );
    }
    return this.#operations.get(id)!;
  }

  #onMessage(node: string, message: SectorToRoot, now: number): void {
    switch (message.type) {
      case 'act':
        return this.#operation(message.request.id, now).addCaller(node, message.request, now);
      case 'cancel':
        return this.#operations.get(message.id)?.cancel(message.reason);
      case 'unfinished':
        return this.#operation(message.id, now).noteUnfinished(node, message.run);
      case 'present':
      case 'departed':
        return this.#presence.get(node)!.apply(message);
      case 'census':
        return this.#context.census.record(node, message.members, message.known, now);
      case 'survey': {
        if (message.heal) this.#context.census.heal(message.selection.members);
        // Forward the survey under a number of the root's own, because different nodes may use the
        // same number.
        const query = this.#serial++;
        const survey: Survey = { caller: node, asked: message, answers: new Map() };
        for (const each of this.#context.nodes()) {
          survey.answers.set(each, { members: [], isComplete: false });
          this.#context.sectors.send(each, { ...message, query });
        }
        return void this.#surveys.set(query, survey);
      }
      case 'members': {
        const answer = this.#surveys.get(message.query)?.answers.get(node);
        if (answer === undefined) return;
        answer.members.push(...message.members);
        answer.sectors = message.sectors;
        answer.isComplete = message.isLast;
        return;
      }
      default:
        for (const operation of this.#operations.values()) {
          if (operation.run === message.run) operation.receive(node, message);
        }
    }
  }
}
