/**
 * Recognises the records that an erasure covers. A broker keeps them, so a restore or a lagging
 * source would bring them back.
 */
import { statSync } from 'node:fs';
import { join } from 'node:path';
import type { Contract } from '../../../core/protocol/index.ts';
import { userHash } from '../../../core/protocol/user-key.ts';
import { namedUser } from '../engine/core/index.ts';
import { ERASURES_FILE, readErasures } from '../users/node-data.ts';

export class ErasedUsers {
  readonly #contract: Contract;
  readonly #directory: string;
  /** The time of each user's last erasure, by the hash of their id. */
  readonly #times = new Map<string, number>();
  #fileBytes = 0;

  constructor(contract: Contract, directory: string) {
    this.#contract = contract;
    this.#directory = directory;
  }

  refresh(): void {
    if (this.#contract.user === undefined) return;
    const bytes =
      statSync(join(this.#directory, ERASURES_FILE), { throwIfNoEntry: false })?.size ?? 0;
    if (bytes === this.#fileBytes) return;
    for (const { user, at } of readErasures(this.#directory)) {
      this.#times.set(user, Math.max(at, this.#times.get(user) ?? 0));
    }
    this.#fileBytes = bytes;
  }

  /** Whether the data names a user who was erased after `timestamp`. */
  covers(data: unknown, timestamp: number): boolean {
    const user = this.#times.size === 0 ? undefined : namedUser(this.#contract, data);
    return user !== undefined && timestamp < (this.#times.get(userHash(user)) ?? 0);
  }
}
