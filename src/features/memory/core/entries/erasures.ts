/**
 * Propagates the erasure of a memory to everything else that contains its text:
 *
 * - copies that were made of it, for example by promoting or sharing it;
 * - memories that it was consolidated from or into (consolidation replaces duplicates with one
 *   memory that cites them as sources);
 * - revisions by replicas that had not yet received the erasure.
 *
 * Every replica does this for its own data, as durable tasks that each handle one memory per turn.
 * A deleted memory leaves a tombstone, which says whether the memory was `erased` or only
 * withdrawn. A withdrawn memory's text is still in the log.
 */
import { memory } from '../../../../core/contracts/index.ts';
import type { Millis } from '../../../../core/kernel/index.ts';
import type { StoredRecord } from '../../../../core/ports/index.ts';
import { type TableOf, type TableEffects, isRecordOf } from '../../../../core/ports/tables.ts';
import type { Envelope } from '../../../../core/protocol/index.ts';
import {
  hostMayWrite,
  mayRead,
  mayDelete,
  type Requester,
  parseRequester,
} from '../sharing/access.ts';
import { contentKey } from './entry-derivation.ts';
import type { EntryScope, EntryChanges } from './entry-scope.ts';
import { CopyIndex, isConsolidated, mergedSideIds } from './copy-index.ts';
import { eraseWithCopies, hasUnerasedText, tombstoneKind } from '../log/tombstones.ts';
import type { Turn } from '../actor-part.ts';
import type { PolicyCheck } from '../sharing/policy-check.ts';
import type { ScopeRegistry } from '../scopes/scope-registry.ts';
import type { WriteResult } from '../log/writer.ts';

/** Pending erasure tasks, keyed by memory id and task kind. */
const TASK_TABLE: TableOf<'doomed', Requester> = 'doomed';
/**
 * The `ErasureReport` of each requested erasure, by memory id. It is kept long enough for the
 * caller to read it.
 */
export const ERASURE_TABLE: TableOf<'erasure', ErasureReport> = 'erasure';
const REPORT_TTL_MS: Millis = 3_600_000;
// The most unerased memories that a report lists, so that it stays below the size limit of a
// record.
const KEPT_MAX = 400;
const TASK_TIMER = 'engram/erase ';
const REPORT_TIMER = 'engram/report ';

/** A memory that contains erased text but could not be erased. */
export type KeptMemory = {
  readonly id: string;
  /**
   * Why it was kept.
   *
   * - `in-use`: a duplicate that is not archived, or that another memory lists as a source.
   * - `not-owned`: another agent's duplicate.
   * - `refused`: this replica may not write to its scope, or a policy forbids it.
   * - `pending`: the memory is erased, but a handler's `ctx.learn` with the same text has not been
   *   stored or discarded yet.
   */
  readonly reason: 'in-use' | 'not-owned' | 'refused' | 'pending';
  /** A human-readable explanation. */
  readonly message: string;
};

/**
 * How many copies were erased, which memories could not be erased, and with which agents the memory
 * had been shared.
 */
export type ErasureReport = {
  readonly copies: number;
  readonly kept: readonly KeptMemory[];
  readonly recipients: readonly string[];
};

/**
 * What a task does with its memory.
 *
 * - `copy`: erase the memory and its own copies.
 * - `alone`: erase only the memory.
 * - `follower`: the memory lists the erased memory as a source. Erase it only if it turns out to be
 *   a consolidation.
 * - `rest`: the memory is already erased. Erase the operations that arrived for it afterwards.
 */
type TaskKind = 'copy' | 'alone' | 'follower' | 'rest';

interface Task {
  readonly kind: TaskKind;
  readonly id: string;
  readonly job: Job;
}

/**
 * One erasure, shared by its tasks, with the totals for its report. After a restart the tasks
 * continue without a report.
 */
interface Job {
  /** Who asked for the erasure. Its tasks run with that sender's permissions. */
  readonly speaker: Requester;
  /**
   * The erased memory's `contentKey`, which is equal for memories with the same content. Null if it
   * is not known on this host.
   */
  readonly gist: string | null;
  readonly kept: Map<string, KeptMemory>;
  readonly recipients: Set<string>;
  copies: number;
}

export class Erasures {
  /**
   * Called for each erased memory, possibly several times. Returns the agents with which the memory
   * was shared.
   */
  onErased: (id: string, turn: Turn) => readonly string[] = () => [];
  readonly #scopes: ScopeRegistry;
  readonly #policy: PolicyCheck;
  readonly #host: Requester;
  /**
   * Finds a memory's followers: the memories that contain its text (it is in their `originals`) or
   * cite it (in their `sources`).
   */
  readonly #copies = new CopyIndex();
  readonly #tasks: Map<string, Task> = new Map();
  readonly #jobs: Map<string, Job> = new Map();
  /** Ids that this host has erased, and whose copies are already scheduled. */
  readonly #handled: Set<string> = new Set();
  /**
   * Records whose text this host tried and failed to erase. They are not retried, because that
   * would write operations forever.
   */
  readonly #unerasable: Set<string> = new Set();

  constructor(scopes: ScopeRegistry, policy: PolicyCheck, host: string) {
    this.#scopes = scopes;
    this.#policy = policy;
    this.#host = parseRequester(host, undefined, new Set([host]));
  }

  get busy(): boolean {
    return this.#tasks.size > 0;
  }

  load(record: StoredRecord, now: Millis, out: TableEffects): void {
    const { table, key } = record;
    this.#copies.load(record);
    if (table === ERASURE_TABLE) out.timer(REPORT_TIMER + key, now);
    if (!isRecordOf(TASK_TABLE, record)) return;
    const [id = '', kind = 'alone'] = key.split(' ');
    this.#tasks.set(key, { kind: kind as TaskKind, id, job: newJob(record.value) });
    out.timer(TASK_TIMER + key, now);
  }

  /** Handles a timer. Returns false if it is not an erasure timer. */
  timer(timer: string, turn: Turn): boolean {
    if (timer.startsWith(REPORT_TIMER)) {
      turn.out.put(ERASURE_TABLE, timer.slice(REPORT_TIMER.length), null);
      return true;
    }
    if (!timer.startsWith(TASK_TIMER)) return false;
    const key = timer.slice(TASK_TIMER.length);
    const task = this.#tasks.get(key);
    this.#tasks.delete(key);
    turn.out.put(TASK_TABLE, key, null);
    if (task !== undefined) this.#run(task, turn);
    this.#report(turn);
    return true;
  }

  /**
   * Indexes the changed memories, and schedules the erasure of any that is a copy of an erased one.
   * `turn` is null at startup.
   */
  changed({ engrams, gone }: Pick<EntryChanges, 'engrams' | 'gone'>, turn: Turn | null): void {
    for (const entry of engrams) {
      const originals = this.#copies.index(entry);
      if (turn === null || !originals.some((each) => this.#isErased(each))) continue;
      this.#schedule('copy', entry.id, newJob(this.#host), turn);
    }
    if (turn !== null) for (const id of gone) this.#onDeleted(id, turn);
  }

  /** Whether a memory that is no longer readable still has text or copies to erase. */
  hasRemains(scope: EntryScope, id: string): boolean {
    const tombstone = tombstoneKind(scope, id);
    if (tombstone !== 'erased') return tombstone !== null;
    return (
      hasUnerasedText(scope, id) ||
      this.#copies.findFollowers(id).some(([, { originals }]) => originals.includes(id))
    );
  }

  /**
   * Erases a memory. The caller must have checked permission. `kept` lists the memories found so
   * far that cannot be erased, and the report has the final list.
   */
  begin(
    name: string,
    id: string,
    withCopies: boolean,
    requester: Requester,
    turn: Turn,
  ): { written: WriteResult; kept: string[] } {
    const scope = this.#scopes.getForWrite(name, turn.out);
    const entry = scope.read(id);
    const job = newJob(requester, entry === null ? null : contentKey(entry));
    const written = this.#erase(scope, id, withCopies, job, turn);
    if (written.ok) this.#jobs.set(id, job);
    this.#report(turn);
    return { written, kept: [...job.kept.keys()] };
  }

  /** Erases the copies of `agent`'s shared memory `id` that were accepted on this host. */
  eraseAccepted(agent: string, id: string, turn: Turn): void {
    for (const [copy, { origin }] of this.#copies.findFollowers(id)) {
      if (origin === `${agent}#${id}`) this.#schedule('copy', copy, newJob(this.#host), turn);
    }
  }

  /**
   * Handles a memory that was deleted. If it was erased, and this host has not dealt with that yet,
   * this schedules the erasure of its remaining text and its copies. That is the case when a peer
   * erased it.
   */
  #onDeleted(id: string, turn: Turn): void {
    const scope = this.#scopes.findByEntryId(id);
    if (scope === null || scope.name.startsWith('control/')) return;
    if (tombstoneKind(scope, id) !== 'erased') return this.#copies.markWithdrawn(id, turn.out);
    this.#copies.remove(id, turn.out);
    if (this.#handled.delete(id)) return;
    const job = newJob(this.#host);
    if (!this.#unerasable.has(id) && this.#mayWrite(scope) && hasUnerasedText(scope, id)) {
      this.#schedule('rest', id, job, turn);
    }
    this.#scheduleCopies(id, job, turn);
  }

  #run({ kind, id, job }: Task, turn: Turn): void {
    const scope = this.#scopes.findByEntryId(id);
    if (scope === null) return;
    if (kind === 'rest') {
      if (hasUnerasedText(scope, id)) {
        eraseWithCopies(this.#scopes.getForWrite(scope.name, turn.out), id, turn.now);
      }
      if (hasUnerasedText(scope, id)) this.#unerasable.add(id);
      return;
    }
    const tombstone = tombstoneKind(scope, id);
    if (tombstone === 'erased' || (kind === 'alone' && tombstone !== null)) return;
    if (kind === 'follower' && !this.#isConsolidation(scope, id, job)) return;
    const refusal = this.#refusal(scope, job.speaker, turn);
    const written =
      refusal ??
      this.#erase(this.#scopes.getForWrite(scope.name, turn.out), id, kind !== 'alone', job, turn);
    if (written.ok) job.copies += 1;
    else job.kept.set(id, { id, reason: 'refused', message: written.message.slice(0, 400) });
  }

  /**
   * Erases one memory, and schedules tasks for its copies and for the memories that it was made
   * from.
   */
  #erase(scope: EntryScope, id: string, withCopies: boolean, job: Job, turn: Turn): WriteResult {
    const entry = scope.read(id);
    const written = withCopies ? eraseWithCopies(scope, id, turn.now) : scope.erase(id, turn.now);
    if (!written.ok) return written;
    job.kept.delete(id);
    this.#copies.remove(id, turn.out);
    if (withCopies) {
      this.#handled.add(id);
      this.#scheduleCopies(id, job, turn);
    }
    for (const constituent of entry === null ? [] : this.#constituents(scope, entry, job.speaker)) {
      const kept = this.#whyKept(scope, constituent, job.speaker);
      if (kept !== null) job.kept.set(constituent.id, kept);
      else this.#schedule(withCopies ? 'copy' : 'alone', constituent.id, job, turn);
    }
    return written;
  }

  #scheduleCopies(id: string, job: Job, turn: Turn): void {
    for (const agent of this.onErased(id, turn)) job.recipients.add(agent);
    for (const [follower, { originals, sources }] of this.#copies.findFollowers(id)) {
      if (originals.includes(id)) this.#schedule('copy', follower, job, turn);
      else if (sources.length > 1) this.#schedule('follower', follower, job, turn);
    }
  }

  /**
   * Returns the memories whose text this one was made from. For a consolidation, these are its
   * sources, which all have the same content. For any other memory, they are the sides of a
   * conflict that were merged into it, if any.
   */
  #constituents(
    scope: EntryScope,
    entry: memory.EngramRecord,
    requester: Requester,
  ): readonly memory.EngramRecord[] {
    if (!mayRead(requester, scope.name, this.#scopes.settings(scope.name))) return [];
    const read = (ids: readonly string[]): readonly memory.EngramRecord[] =>
      ids.flatMap((each) => scope.read(each) ?? []);
    const sources = entry.sources.length < 2 ? [] : read(entry.sources);
    const contentKeys = new Set(sources.map(contentKey));
    const hasAllSources = sources.length === entry.sources.length;
    const isDuplicate =
      contentKeys.size === 1 &&
      (hasAllSources || isConsolidated(entry) || contentKeys.has(contentKey(entry)));
    return isDuplicate ? sources : read(mergedSideIds(entry));
  }

  #whyKept(
    scope: EntryScope,
    constituent: memory.EngramRecord,
    requester: Requester,
  ): KeptMemory | null {
    const { id, author, archived } = constituent;
    if (!mayDelete(requester, author, this.#scopes.settings(scope.name))) {
      return { id, reason: 'not-owned', message: `it has the same text and belongs to ${author}` };
    }
    if (!archived) {
      return { id, reason: 'in-use', message: 'it has the same text and is not archived' };
    }
    return scope.isSource(id)
      ? { id, reason: 'in-use', message: 'it has the same text and other memories depend on it' }
      : null;
  }

  /**
   * Whether a memory is a consolidation. The content decides:
   * - If some of its sources remain, they must all have the same content as the memory.
   * - If none remains, the memory must have the same content as the erased one (`gist`).
   */
  #isConsolidation(scope: EntryScope, id: string, { gist }: Job): boolean {
    const entry = scope.read(id);
    if (entry === null) return false;
    const own = contentKey(entry);
    let isDuplicate = own === gist;
    for (const each of entry.sources) {
      const source = scope.read(each);
      if (source !== null && contentKey(source) !== own) return false;
      isDuplicate ||= source !== null;
    }
    return isDuplicate;
  }

  #refusal(
    scope: EntryScope,
    requester: Requester,
    turn: Turn,
  ): { readonly ok: false; readonly message: string } | null {
    if (!this.#mayWrite(scope)) {
      return { ok: false, message: `this replica may not write to ${scope.name}` };
    }
    const envelope = { id: turn.ctx.nextId(), type: memory.EraseIntent.type, data: {} } as Envelope;
    return this.#policy.refusal({ ...turn, speaker: requester, envelope }, scope.name);
  }

  #mayWrite({ name, scope }: EntryScope): boolean {
    return (
      hostMayWrite(this.#host.name, this.#scopes.settings(name)) && scope.keys?.mayWrite !== false
    );
  }

  #isErased(id: string): boolean {
    const scope = this.#scopes.findByEntryId(id);
    return scope !== null && tombstoneKind(scope, id) === 'erased';
  }

  #schedule(kind: TaskKind, id: string, job: Job, { now, out }: Turn): void {
    const key = `${id} ${kind}`;
    if (this.#tasks.has(key)) return;
    this.#tasks.set(key, { kind, id, job });
    out.put(TASK_TABLE, key, job.speaker);
    out.timer(TASK_TIMER + key, now);
  }

  /** Stores the reports once no tasks remain. */
  #report({ now, out }: Turn): void {
    if (this.busy) return;
    for (const [id, { copies, kept, recipients }] of this.#jobs) {
      const report: ErasureReport = {
        copies,
        kept: [...kept.values()].slice(0, KEPT_MAX),
        recipients: [...recipients],
      };
      const isEmpty = copies + kept.size + recipients.size === 0;
      out.put(ERASURE_TABLE, id, isEmpty ? null : report);
      if (!isEmpty) out.timer(REPORT_TIMER + id, now + REPORT_TTL_MS);
    }
    this.#jobs.clear();
  }
}

function newJob(requester: Requester, gist: string | null = null): Job {
  return { speaker: requester, gist, kept: new Map(), recipients: new Set(), copies: 0 };
}
