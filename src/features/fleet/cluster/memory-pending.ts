/** Holds the request of a `ctx.learn` in PostgreSQL until the memory has it, so that any node can store it. */
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import type { memory } from '../../../contracts/index.ts';
import { type Database, despiteOutage } from '../../../runtime/postgres/index.ts';
import { NonRetryableError } from '../../flow/index.ts';
import { type Cipher, openValue, sealValue } from '../../memory/shared/cipher.ts';
import { PendingLearns } from '../fleet-memory-pending.ts';
import { memoryHost } from '../names.ts';

export class PendingRows {
  readonly #database: Database;
  readonly #fleet: string;
  readonly #cipher: Cipher | null;
  readonly #giveUp: AbortSignal;

  /** Calls wait out an outage of the database until `giveUp` is aborted. */
  constructor(database: Database, fleet: string, cipher: Cipher | null, giveUp: AbortSignal) {
    [this.#database, this.#fleet, this.#cipher, this.#giveUp] = [database, fleet, cipher, giveUp];
  }

  async put(key: string, request: memory.LearnRequest): Promise<void> {
    const bytes = await sealValue(this.#cipher, Buffer.from(JSON.stringify(request)), key);
    await this.#query('INSERT INTO skein.memory_pending VALUES ($1, $2, $3) ON CONFLICT DO NOTHING', key, bytes);
  }

  async get(key: string): Promise<memory.LearnRequest> {
    const [row] = await this.#query('SELECT request FROM skein.memory_pending WHERE fleet = $1 AND key = $2', key);
    if (row === undefined) throw new NonRetryableError(`the text to learn is gone: ${key} was deleted from skein.memory_pending`);
    const bytes = await openValue(this.#cipher, row.request, key, `PostgreSQL at ${this.#database.name}`);
    return JSON.parse(new TextDecoder().decode(bytes)) as memory.LearnRequest;
  }

  async remove(key: string): Promise<void> {
    await this.#query('DELETE FROM skein.memory_pending WHERE fleet = $1 AND key = $2', key);
  }

  /** Moves the requests that an embedded fleet left in `home` into the database. */
  async adopt(home: string): Promise<void> {
    const host = memoryHost(this.#fleet);
    const [files, directory] = [new PendingLearns(home, host), join(home, 'memory', `${host}.pending`)];
    for (const key of existsSync(directory) ? readdirSync(directory).filter((name) => /^[0-9a-f]{64}$/.test(name)) : []) {
      // oxlint-disable-next-line no-await-in-loop -- one file at a time
      await this.put(key, await files.get(key)).then(() => files.remove(key));
    }
  }

  #query(text: string, ...values: readonly unknown[]): Promise<{ request: Buffer }[]> {
    return despiteOutage(() => this.#database.query<{ request: Buffer }>(text, [this.#fleet, ...values]), this.#giveUp);
  }
}
