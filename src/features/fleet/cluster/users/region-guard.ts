/**
 * Guards the readers of a region's database, which cannot see the main one. It keeps an identity
 * and a log's head of its own: the first for its SQL views, the second for the reads of running
 * nodes.
 */
import { type Database, fleetHeads } from '../../../../runtime/postgres/index.ts';
import { checkProgress } from '../regions/progress.ts';
import type { ClusterNode } from '../types.ts';
import {
  appendToLog,
  confirmServer,
  createErasureLog,
  readLogHead,
  requireVersionSql,
} from './erasure-log.ts';
import { readPendingErasures } from './erasure-table.ts';
import { findUnerasedData, recordIdentity } from './restore-notice.ts';

export class RegionGuard {
  readonly #node: ClusterNode;
  readonly #database: Database;
  #version = 0;

  constructor(node: ClusterNode, database: Database) {
    this.#node = node;
    this.#database = database;
  }

  async start(): Promise<void> {
    const { name } = this.#node.fleet;
    await createErasureLog(this.#database, name);
    this.#version = (await readLogHead(this.#database, name)).version;
    this.#database.precondition = () =>
      this.#version === 0 ? null : requireVersionSql(name, this.#version);
  }

  async countErasure(): Promise<void> {
    const version = await appendToLog(this.#database, this.#node.fleet.name, []);
    this.#version = Math.max(this.#version, version);
  }

  /**
   * Opens the views, unless erasures are pending. Rejects if the database lacks commits that the
   * main one has counted.
   */
  async confirm(): Promise<void> {
    const { database: main, fleet } = this.#node;
    const database = this.#database;
    if ((await findUnerasedData(database, fleet.name)) !== null) {
      if ((await findUnerasedData(main, fleet.name)) !== null) return;
      // The main database may have completed an erasure that the region has lost.
      if ((await readPendingErasures(main, fleet.name)).length > 0) return;
      const heads = await fleetHeads(database, fleet.name);
      await Promise.all(
        heads.map(({ name }) => checkProgress(database, database.name, main, fleet.name, name)),
      );
    }
    await recordIdentity(database, fleet.name);
    await confirmServer(database, fleet.name, this.#version);
  }
}
