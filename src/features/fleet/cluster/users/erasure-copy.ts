/**
 * A node's copy of its cluster's list of erasures, which it puts back into a restored database.
 *
 * A copy is stale if other nodes outlived its node. So each copy names the nodes that it last saw
 * running, and the list is complete once the newest copy and the copies of those nodes have
 * arrived.
 */
import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { listUnloggedErasures } from '../../../../migrations/features/fleet/cluster/restored-backups.ts';
import { writeAtomicSync } from '../../../../runtime/embedded/atomic-file.ts';
import { PolicyFiles } from '../../../../runtime/embedded/policy/files.ts';
import {
  noteErasures,
  noteId,
  readDeletedChats,
  readErasures,
  readRevocations,
} from '../../users/erasure-file.ts';
import { eraseChatDecisions } from '../../users/node-data.ts';
import { readLocalRevocations } from '../../users/revocations.ts';
import type { ChatNote, ErasureNote } from '../../users/types.ts';
import {
  addPendingChats,
  appendToLog,
  type LogHead,
  mergeRevocations,
  readLastNote,
  readLog,
  readLogHead,
} from './erasure-log.ts';
import { addPendingErasures, addPendingMemories } from './erasure-table.ts';
import { recordPath } from '../node-record.ts';
import { isLive } from '../roster.ts';
import type { ClusterNode, FleetSettings, NodeInfo } from '../types.ts';

/** How long after an erasure began a node may still have logged decisions about its user. */
const ERASURE_MS = 120_000;

/** How far a copy has followed the log. `cluster` is the fleet's id. */
interface Position extends LogHead {
  readonly cluster: string;
  readonly node: string;
  readonly peers: readonly string[];
  /** The run of PostgreSQL that it followed, if that is known. */
  readonly server?: string;
  /** The id of the newest note that it has copied, if one is known. */
  readonly lastNote?: string | null;
}

export class ErasureCopy {
  /** Null until this state directory has followed the log. */
  position: Position | null;
  /** Whether the log that this copy follows has any erasure or deleted chat. */
  hasErasures = false;
  readonly #node: ClusterNode;
  readonly #directory: string;
  readonly #path: string;
  #readUpTo = -1;
  #isFrozen = true;
  #queue: Promise<unknown> = Promise.resolve();

  constructor(node: ClusterNode) {
    this.#node = node;
    this.#directory = dirname(recordPath(node.home, node.fleet.name));
    this.#path = positionPath(node.home, node.fleet.name);
    this.position = readPosition(node.home, node.fleet);
  }

  /** Starts to follow a database that has every erasure. */
  begin(): Promise<void> {
    this.#isFrozen = false;
    this.#readUpTo = -1;
    return this.append([]);
  }

  /** Keeps the position as it was before a restore. */
  freeze(): void {
    this.#isFrozen = true;
  }

  /**
   * A node that has lost commits ran later than anything in the database, even if it had yet to
   * follow `head`.
   */
  outrank(head: LogHead): void {
    if (this.position?.settledAt === head.settledAt && this.position.version < head.version) {
      this.#save({ ...this.position, ...head });
    }
  }

  /**
   * Whether the database lacks a part of the log that this copy has. Its version may have grown
   * again since.
   */
  async isAhead(head: LogHead): Promise<boolean> {
    const { position } = this;
    if (position === null || position.settledAt < head.settledAt) return false;
    if (compareHeads(position, head) > 0) return true;
    const query = 'SELECT 1 FROM skein.erasure_log WHERE fleet = $1 AND id = $2';
    const { database, fleet } = this.#node;
    return (
      position.lastNote != null &&
      (await database.query(query, [fleet.name, position.lastNote])).length === 0
    );
  }

  /** Adds to the cluster's log, and brings this copy up to date. */
  async append(notes: readonly (ErasureNote | ChatNote)[]): Promise<void> {
    await appendToLog(this.#node.database, this.#node.fleet.name, notes);
    await this.follow();
  }

  /** Copies the new part of the log, and records which of the other nodes may outlive this one. */
  follow(isPeer: (node: NodeInfo) => boolean = isLive): Promise<void> {
    const done = this.#queue.then(() => this.#follow(isPeer));
    this.#queue = done.catch(() => {});
    return done;
  }

  /** Whether `follow` has something to record. */
  isBehind(head: LogHead): boolean {
    return (
      JSON.stringify(this.#positionAt(head, this.#node.view.nodes.filter(isLive))) !==
      JSON.stringify(this.position)
    );
  }

  /**
   * Gives the database and this copy each other's revocations. The registry's file may have newer
   * ones, but can be large.
   */
  async exchangeRevocations({
    withRegistry = false,
  }: { readonly withRegistry?: boolean } = {}): Promise<void> {
    const { database, fleet } = this.#node;
    const known = withRegistry
      ? await readLocalRevocations(this.#directory)
      : readRevocations(this.#directory);
    noteErasures(this.#directory, await mergeRevocations(database, fleet.name, known));
  }

  /**
   * Notes the erasures that this node was not told of, and deletes its log of policy decisions up
   * to their time.
   */
  noteMissed(erasures: readonly ErasureNote[]): void {
    const known = new Set(readErasures(this.#directory).map(noteId));
    const missed = erasures.filter((erasure) => !known.has(noteId(erasure)));
    if (missed.length === 0) return;
    new PolicyFiles(this.#node.home).expireDecisions(
      missed.reduce((last, { at }) => Math.max(last, at), 0) + ERASURE_MS,
    );
    noteErasures(this.#directory, missed);
  }

  /** Whether the user with this hash was erased after the time `at`, or was being erased then. */
  covers(user: string, at: number): boolean {
    return readErasures(this.#directory).some(
      (erasure) => erasure.user === user && at <= erasure.at + ERASURE_MS,
    );
  }

  /** Stores this copy as pending erasures. Call it before the node opens its memory. */
  async putBack(): Promise<void> {
    const { database, fleet } = this.#node;
    await addPendingErasures(database, fleet.name, readErasures(this.#directory));
    await addPendingChats(database, fleet.name, readDeletedChats(this.#directory));
    await this.putBackUnlogged();
  }

  /** Stores the erased memories and the revocations, whose loss the log's version does not show. */
  async putBackUnlogged(): Promise<void> {
    const { database, fleet, home } = this.#node;
    const { erased, problems } = await (
      await import('../memory/memory-inspection.ts')
    ).erasedInReplicas(home, fleet.name);
    for (const detail of problems) this.#node.report('warn', detail);
    await addPendingMemories(database, fleet.name, erased);
    await this.exchangeRevocations({ withRegistry: true });
  }

  /**
   * Announces that this copy was put back. Returns the nodes whose copies are still needed, or null
   * if no copy is as new as the database.
   */
  async announce(): Promise<string[] | null> {
    const { database, fleet } = this.#node;
    if (this.position !== null) {
      await database.query(
        'INSERT INTO skein.erasure_copy VALUES ($1, $2, $3) ON CONFLICT (fleet, node) DO UPDATE SET position = $3',
        [fleet.name, this.position.node, JSON.stringify(this.position)],
      );
    }
    const query = 'SELECT position FROM skein.erasure_copy WHERE fleet = $1';
    const rows = await database.query<{ position: string }>(query, [fleet.name]);
    const copies = rows.map(({ position }) => JSON.parse(position) as Position);
    const newest = [await readLogHead(database, fleet.name), ...copies]
      .toSorted(compareHeads)
      .at(-1)!;
    const missing = copies
      .filter((copy) => compareHeads(copy, newest) === 0)
      .map(({ peers }) => peers.filter((name) => !copies.some(({ node }) => node === name)));
    return missing.toSorted((a, b) => a.length - b.length)[0] ?? null;
  }

  async #follow(isPeer: (node: NodeInfo) => boolean): Promise<void> {
    const { database, fleet, home } = this.#node;
    // The roster comes first: a node that it lacks has made all of its erasures.
    const nodes = await this.#node.nodes();
    const head = await readLogHead(database, fleet.name);
    if (this.#isFrozen || head.version < this.#readUpTo) return;
    const { erasures, chats } = await readLog(database, fleet.name, { after: this.#readUpTo });
    const unlogged = this.#readUpTo < 0 ? await listUnloggedErasures(database, fleet.name) : [];
    const users = [...erasures, ...unlogged];
    this.noteMissed(users);
    this.hasErasures ||= users.length + chats.length > 0;
    const known = new Set(readDeletedChats(this.#directory).map(noteId));
    const missed = chats.filter((chat) => !known.has(noteId(chat)));
    if (missed.length > 0) eraseChatDecisions({ home, directory: this.#directory }, missed);
    await this.exchangeRevocations();
    const lastNote = await readLastNote(database, fleet.name);
    if (this.#isFrozen) return;
    this.#save(this.#positionAt(head, nodes.filter(isPeer), lastNote));
    this.#readUpTo = head.version;
  }

  #save(position: Position): void {
    writeAtomicSync(this.#path, JSON.stringify(position), { mode: 0o600, flush: true });
    this.position = position;
  }

  #positionAt(
    head: LogHead,
    nodes: readonly NodeInfo[],
    lastNote = this.position?.lastNote ?? null,
  ): Position {
    const { name: node, fleet, database } = this.#node;
    const peers = nodes.map(({ name }) => name).filter((name) => name !== node);
    return { ...head, cluster: fleet.id, node, peers, server: database.server, lastNote };
  }
}

export function compareHeads(a: LogHead, b: LogHead): number {
  return a.settledAt - b.settledAt || a.version - b.version;
}

/** A damaged file counts as missing, so that its copy is never taken for complete. */
export function readPosition(home: string, fleet: FleetSettings): Position | null {
  try {
    const position = JSON.parse(readFileSync(positionPath(home, fleet.name), 'utf8')) as Position;
    return position.cluster === fleet.id ? position : null;
  } catch {
    return null;
  }
}

function positionPath(home: string, fleet: string): string {
  return join(dirname(recordPath(home, fleet)), 'erasures.position');
}
