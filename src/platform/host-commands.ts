/**
 * Lets a CLI command reach a host, given the path of its store. A running host is called over a
 * Unix socket whose name is derived from that path. For a stopped host, `changeStored` writes to
 * the store directly. The commands themselves are defined by the callers.
 */
import { createHash } from 'node:crypto';
import { existsSync, lstatSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { DEAD_TABLE, HOST_ACTOR } from '../core/contracts/host.ts';
import { canonicalJson, type Id, idSource, type Json } from '../core/kernel/index.ts';
import type { Commit, Opened, RecordWrite, StoredWrite, StoreQuery } from '../core/ports/index.ts';
import { StoreError } from '../core/ports/store.ts';
import type { ControlAnswer, ControlRequest, ControlServer } from '../runtime/embedded/index.ts';
import { callControl } from '../runtime/embedded/control/host-file.ts';
import { serveControl } from '../runtime/embedded/control/server.ts';
import { socketHome } from '../runtime/embedded/places.ts';
import { listTables, queryStore, readStore } from '../runtime/embedded/store/reading.ts';
import { SqliteStore } from '../runtime/embedded/store/sqlite-store.ts';
import { findDirectCall, offerDirectCalls } from './direct-commands.ts';

const COMMAND_TIMEOUT_MS = 5000;

/** The handlers of a host's command socket, by command name. */
export type HostCommands = Readonly<
  Record<string, (request: ControlRequest) => Promise<ControlAnswer>>
>;

function socketPath(store: string, directory: string = socketHome()): string {
  return join(
    directory,
    `${createHash('sha256').update(realpathSync(store)).digest('hex').slice(0, 16)}.sock`,
  );
}

/**
 * The file in which a running host records the directory of its socket. A client cannot always work
 * that out itself: the default depends on environment variables, which MCP clients, cron and ssh do
 * not pass on.
 */
function socketPointerPath(store: string): string {
  return join(dirname(store), 'socket-directory');
}

/**
 * Returns the socket in the directory that the host recorded, if the current user owns it.
 * Otherwise returns the default path.
 */
function findServedSocket(store: string): string {
  try {
    const socket = socketPath(store, readFileSync(socketPointerPath(store), 'utf8'));
    return lstatSync(socket).uid === process.getuid?.() ? socket : socketPath(store);
  } catch {
    return socketPath(store);
  }
}

export async function serveCommands(store: string, commands: HostCommands): Promise<ControlServer> {
  const handle = async (request: ControlRequest): Promise<ControlAnswer> => {
    const command = Object.hasOwn(commands, request.verb) ? commands[request.verb] : undefined;
    if (command !== undefined) return command(request);
    return {
      ok: false,
      detail: `unknown command ${request.verb}: this host supports ${Object.keys(commands).join(', ')}`,
    };
  };
  const server = await serveControl(socketPath(store), handle);
  const withdraw = offerDirectCalls(store, handle);
  try {
    writeFileSync(socketPointerPath(store), dirname(server.path), { mode: 0o600 });
  } catch {
    // The pointer file is optional. Without it, as on a full disk, commands with the same
    // environment still find the socket.
  }
  return {
    path: server.path,
    async close() {
      withdraw();
      await server.close();
      rmSync(socketPointerPath(store), { force: true });
    },
  };
}

/**
 * Sends a command to a running host. Returns its answer, or a string with the reason if no host
 * answers.
 */
export async function askHost(
  store: string,
  request: ControlRequest,
  timeoutMs: number = COMMAND_TIMEOUT_MS,
): Promise<ControlAnswer | string> {
  const direct = findDirectCall(store);
  if (direct !== undefined) return direct(request, timeoutMs);
  return existsSync(store)
    ? callControl(findServedSocket(store), request, timeoutMs)
    : 'does not exist';
}

export interface StoredChange {
  readonly write: RecordWrite;
  /** Further writes of the same change. */
  readonly more?: readonly RecordWrite[];
  /**
   * The body of the ledger entry that records the change. `causation` is the id of the message
   * concerned.
   */
  readonly body: Json;
  readonly causation: Id | null;
}

/**
 * Changes one record in the store of a stopped host, which sees the change when it next opens.
 * Returns false if `change` returns null. Rejects with `StoreError`, whose code is `busy` if a
 * process has the store open.
 */
export async function changeStored(
  path: string,
  change: (records: readonly StoredWrite[], now: number) => StoredChange | null,
): Promise<boolean> {
  const changes = await changeStoredRecords(path, null, (records, now) =>
    [change(records, now) ?? []].flat(),
  );
  return changes > 0;
}

/**
 * Like `changeStored`, for any number of changes in one commit. Returns their number. `change` gets
 * the records that `query` selects, or all records except the dead letters if it is null.
 */
export async function changeStoredRecords(
  path: string,
  query: StoreQuery | null,
  change: (records: readonly StoredWrite[], now: number) => readonly StoredChange[],
): Promise<number> {
  const before = readStore(path, []);
  // Journal this opening like any other: a gap in the journal would break `replay`, `fork` and
  // `explain` for the whole run.
  const store = new SqliteStore({
    path,
    realm: before.realm,
    host: before.host,
    journal: 'contracts',
  });
  const cold = query === null ? [[HOST_ACTOR, DEAD_TABLE] as const] : listTables(path);
  const { incarnation, records } = await new Promise<Opened>((resolve, reject) =>
    store.open(
      (error, opened) =>
        opened === null
          ? reject(error ?? new StoreError('failed', `${path} did not open`))
          : resolve(opened),
      cold,
    ),
  );
  try {
    const time = Math.max(Date.now(), before.asOf);
    const changes = change(query === null ? records : queryStore(path, [query])[0]!, time);
    if (changes.length === 0) return 0;
    const ids = idSource(before.host, incarnation);
    const commit: Commit = {
      sequence: 1,
      writes: changes.flatMap(({ write, more = [] }) => [write].concat(more)),
      entries: changes.map(({ body, causation }) => ({
        kind: 'decision',
        id: ids.next(),
        causation,
        time,
        body: canonicalJson(body),
      })),
    };
    await new Promise<void>((resolve, reject) =>
      store.commit(commit, (error) => (error === null ? resolve() : reject(error))),
    );
    return changes.length;
  } finally {
    await new Promise<void>((resolve) => store.close(resolve));
  }
}
