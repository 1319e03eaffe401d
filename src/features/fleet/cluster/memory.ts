/** A fleet's memory on a node: a local replica that PostgreSQL fills, and that writes to PostgreSQL before it acknowledges. */
import type { StoreCipher } from '../../../runtime/embedded/crypto/store-cipher.ts';
import { type Database, despiteOutage } from '../../../runtime/postgres/index.ts';
import type { Embeddings, Memory } from '../../memory/index.ts';
import { type Cipher, passphraseCipher } from '../../memory/shared/cipher.ts';
import { FleetMemory } from '../fleet-memory.ts';
import type { RecallStore } from '../recall.ts';
import type { FleetDefinition } from '../types.ts';
import { PendingRows } from './memory-pending.ts';
import { PostgresRows } from './memory-tables.ts';
import type { ClusterNode, FleetSettings, NodePlugin } from './types.ts';

export interface ClusterMemory extends RecallStore, NodePlugin {
  open(): Promise<Memory>;
  metrics(): Readonly<Record<string, number>>;
}

/** Resolves once the replica has everything that the database holds. `stopping` ends the waits for an unavailable database. */
export async function startMemory(
  node: ClusterNode,
  definition: Pick<FleetDefinition, 'embeddings'>,
  stopping: AbortSignal,
): Promise<ClusterMemory> {
  let problem: string | null = null;
  const onProblem = (now: string | null): void => {
    problem = now === null ? null : `the memory cannot sync: ${now}`;
    if (problem !== null) node.report('warn', problem);
  };
  const { database, fleet, home } = node;
  const cipher = await node.cipher();
  const parts = { database, fleet, home, cipher, embeddings: definition.embeddings(), stopping, onProblem };
  const { replica, pending } = await replicaOf(parts);
  const opened = await replica.open();
  node.monitor({ degraded: () => (problem === null ? [] : [problem]) });
  return {
    pending,
    open: () => replica.open(),
    metrics: () => replica.metrics(),
    close: () => replica.close(),
    read: (id) => replica.read(id),
    catchUp: (signal) => despiteOutage(() => opened.syncStore(), signal),
    search: (request, caller) =>
      despiteOutage(async () => {
        const ids = await replica.search(request, caller);
        await opened.flushStore(); // the node that takes the handler over must find them
        return ids;
      }, caller.signal),
    learn: (request, caller, since) => despiteOutage(() => replica.learn(request, caller, since), caller.signal),
  };
}

/** Copies the memory of the stopped embedded fleet in `home` into the database. Repeating it changes nothing. */
export async function importMemory(
  database: Database,
  fleet: FleetSettings,
  home: string,
  cipher: StoreCipher | null = null,
): Promise<void> {
  const parts = { database, fleet, home, cipher, embeddings: false, stopping: AbortSignal.abort(), onProblem: () => {} } as const;
  const { replica } = await replicaOf(parts);
  // oxlint-disable-next-line typescript/no-misused-promises -- `finally` awaits it
  await replica.openIfStored().finally(() => replica.close());
}

async function replicaOf(parts: {
  readonly database: Database;
  readonly fleet: FleetSettings;
  readonly home: string;
  readonly cipher: StoreCipher | null;
  readonly embeddings: Embeddings | undefined;
  readonly stopping: AbortSignal;
  readonly onProblem: (problem: string | null) => void;
}): Promise<{ readonly replica: FleetMemory; readonly pending: PendingRows }> {
  const { database, fleet, home, onProblem } = parts;
  const cipher = passphraseCipher(fleet.id) ?? cipherOf(parts.cipher);
  const rows = await PostgresRows.open(database, fleet.name);
  const pending = new PendingRows(database, fleet.name, cipher, parts.stopping);
  await pending.adopt(home);
  const stores = [{ rows, cipher, selects: (scope: string) => !/^(control|collective)\//.test(scope) }];
  const options = { shared: { stores, isAuthoritative: true, onProblem } };
  return { replica: new FleetMemory(home, fleet.name, parts.embeddings, options), pending };
}

function cipherOf(cipher: StoreCipher | null): Cipher | null {
  return cipher && { seal: (bytes) => cipher.encryptBytes(bytes), open: (bytes) => cipher.decryptBytes(bytes) };
}
