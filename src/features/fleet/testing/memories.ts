/**
 * An in-memory stand-in for a fleet's memory (`ctx.recall`, `ctx.learn`) in simulations. It
 * survives simulated crashes, and ranks by the number of shared words instead of using the real
 * index. It has no trust model.
 */
import { type memory, memoryMetadata } from '../../../core/contracts/index.ts';
import { isStopWord } from '../../../core/structures/stop-words.ts';
import type { Caller, RecallStore } from '../memory/context-methods.ts';
import type { Match, Verification } from '../memory/recall-store.ts';
import { NonRetryableError } from '../engine/index.ts';
import { isNamedCollective, isUserScope, userScopeFor } from '../../memory/core/sharing/access.ts';
import { FactPeriods } from '../../memory/core/entries/fact-periods.ts';

const LIMIT = 10;

export class SimulatedMemories implements RecallStore {
  readonly #records = new Map<string, memory.EngramRecord>();
  readonly #idsByKey = new Map<string, string>();
  readonly #changes = new Set<string>();
  readonly #pending = new Map<string, memory.LearnRequest>();
  readonly #periods = new FactPeriods(new Set(['is']));
  readonly #now: () => number;
  readonly pending: RecallStore['pending'] = {
    put: async (key, request) => void this.#pending.set(key, request),
    get: async (key) =>
      this.#pending.get(key) ?? Promise.reject(new Error(`the text to learn is gone: ${key}`)),
    remove: async (key) => void this.#pending.delete(key),
  };

  constructor(now: () => number) {
    this.#now = now;
  }

  async search(
    {
      text = '',
      limit = LIMIT,
      filter = {},
      tags,
      scopes,
      validAt = this.#now(),
    }: memory.RecallRequest,
    caller: Caller,
  ): Promise<readonly Match[]> {
    const wanted = wordsIn(text);
    return [...this.#records.values()]
      .filter(
        (record) => isVisible(record, caller) && memoryMetadata.matches(filter, record.metadata),
      )
      .filter(({ scope }) => !isNamedCollective(scope) || scopes?.includes(scope) === true)
      .filter((record) => tags?.some((tag) => record.tags.includes(tag)) !== false)
      .map((record) => this.#periods.apply(record))
      .filter(
        ({ validFrom, validTo }) => (validFrom ?? 0) <= validAt && validAt <= (validTo ?? Infinity),
      )
      .map(({ id, text: known }) => ({
        id,
        shared: wordsIn(known).filter((word) => wanted.includes(word)),
      }))
      .filter(({ shared }) => shared.length > 0 || wanted.length === 0)
      .toSorted((a, b) => b.shared.length - a.shared.length)
      .slice(0, limit)
      .filter(({ shared }) => caller.accepts?.(explain(shared)) !== false)
      .map(({ id }) => ({ id }));
  }

  read(id: string): memory.EngramRecord | null {
    const record = this.#records.get(id);
    return record === undefined ? null : structuredClone(this.#periods.apply(record));
  }

  async userRecords(): Promise<readonly memory.EngramRecord[]> {
    return [...this.#records.keys()].map((id) => this.read(id)!);
  }

  async change(id: string, revision: memory.Revision | null, caller: Caller): Promise<boolean> {
    const { idempotencyKey } = caller;
    if (this.#changes.has(idempotencyKey)) return true;
    const record = this.#records.get(id);
    if (record === undefined || !isVisible(record, caller)) return false;
    this.#changes.add(idempotencyKey);
    this.#put(id, revision === null ? null : { ...record, ...revision }, caller);
    return true;
  }

  async verify(id: string, { holds }: Verification, caller: Caller): Promise<void> {
    const record = this.#records.get(id);
    const isReachable = record !== undefined && isVisible(record, caller);
    if (!isReachable || (caller.userKey !== undefined && !isUserScope(record.scope))) {
      throw new NonRetryableError(`there is no memory ${id} that ${caller.agent} may verify`);
    }
    if (record.author === caller.agent) {
      throw new NonRetryableError(`${id} is your own memory: another agent must verify it`);
    }
    this.#records.set(id, { ...record, status: holds ? 'verified' : 'assumed' });
  }

  async learn(
    given: memory.LearnRequest | Promise<memory.LearnRequest>,
    caller: Caller,
    since: number,
  ): Promise<string> {
    const { agent, idempotencyKey } = caller;
    const request = await given;
    const known = this.#idsByKey.get(idempotencyKey);
    if (known !== undefined) return known;
    const id = `${(this.#idsByKey.size + 1).toString(16).padStart(16, '0')}.0`;
    const {
      text,
      type = 'semantic',
      scope = 'collective',
      subject = null,
      relation = null,
      object = null,
      tags = [],
    } = request;
    this.#idsByKey.set(idempotencyKey, id);
    const record: memory.EngramRecord = {
      ...UNSET,
      validFrom: request.validFrom ?? null,
      validTo: request.validTo ?? null,
      links: request.links ?? [],
      id,
      text,
      type,
      scope: userScopeFor(request.scope, caller) ?? scope,
      subject,
      relation,
      object,
      tags,
      ...(request.metadata && { metadata: request.metadata }),
      author: agent,
      confidence: request.confidence ?? 1000,
      at: since,
      changed: since,
    };
    this.#put(id, record, caller);
    return id;
  }

  #put(id: string, record: memory.EngramRecord | null, { userKey }: Caller): void {
    if (record === null) {
      this.#records.delete(id);
      this.#periods.delete(id);
    } else {
      // Ids count up, so they give the order of the writes. A user's message ends nothing that is
      // common.
      const stamp = { ms: Number.parseInt(id, 16), count: 0 };
      const mayEnd = userKey === undefined || isUserScope(record.scope);
      const endsValues = mayEnd && this.#periods.isFunctional(record.relation);
      this.#records.set(id, record);
      this.#periods.set(mayEnd ? record : { ...record, links: [] }, stamp, endsValues && stamp);
    }
    this.#periods.update();
  }
}

const UNSET = {
  status: 'observed',
  authority: 1000,
  origin: null,
  document: null,
  expires: null,
  sources: [],
  values: [],
  events: [],
  succeeded: 0,
  failed: 0,
  contested: false,
  archived: false,
  proposed: false,
} as const;

function isVisible({ scope }: memory.EngramRecord, caller: Caller): boolean {
  return (
    !isUserScope(scope) ||
    ['instance', 'agent'].some((name) => scope === userScopeFor(name, caller))
  );
}

function wordsIn(text: string): readonly string[] {
  return [...new Set(text.toLowerCase().match(/[\p{L}\p{N}]+/gu))];
}

/** The `why` that a real recall gives for these shared words. */
function explain(shared: readonly string[]): string {
  return `matches ${shared.flatMap((word) => (isStopWord(word) ? [] : `"${word}"`)).join(', ')}`;
}
