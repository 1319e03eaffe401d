/** How the commands that cover a whole database reach it, and with which key they sign. */
import { openDatabase } from '../../../features/fleet/cluster/client.ts';
import { ClusterHaltLog } from '../../../features/fleet/cluster/control/halt-log.ts';
import { HaltMirror } from '../../../features/fleet/cluster/control/halt-mirror.ts';
import { openSigner, type Operator } from '../../../features/fleet/cluster/control/signer.ts';
import { migrateControl } from '../../../features/fleet/cluster/control/tables.ts';
import { recordPaths } from '../../../features/fleet/cluster/home.ts';
import { SkeinError } from '../../../core/kernel/index.ts';
import type { Problem } from '../../../platform/index.ts';
import type { Parsed } from '../../shared/flags.ts';
import { homeOf } from '../../shared/home.ts';
import { type ExitCode, fail, type Surface, wantsJson } from '../../shared/surface.ts';
import { clusterAddress } from './link.ts';

type Database = Awaited<ReturnType<typeof openDatabase>>;

const QUERY_MS = 10_000;

export interface ControlPlane {
  readonly database: Database;
  readonly halts: ClusterHaltLog;
  readonly json: boolean;
}

interface ControlOptions {
  /** Whether it may prepare a database in which no fleet has run yet. Otherwise that is a mistyped URL. */
  readonly mayCreate?: boolean;
  /** Takes the place of the failure if the database cannot be used. */
  readonly otherwise?: (error: SkeinError) => Promise<ExitCode | Problem>;
}

/** Like `withCluster`, but needs neither NATS nor the name of a fleet. */
export async function withControlPlane(
  flags: Parsed,
  surface: Surface,
  action: (plane: ControlPlane) => Promise<ExitCode | Problem | null>,
  { mayCreate = false, otherwise }: ControlOptions = {},
): Promise<ExitCode | null> {
  const json = wantsJson(surface, flags.on('json'));
  const address = clusterAddress(flags, surface);
  if (!address.ok) return fail(surface, json, address.problem);
  if (address.value === null) return null;
  let database: Database | null = null;
  let done: ExitCode | Problem | null;
  try {
    database = await openDatabase(address.value.store, address.value.security ?? {}, { connections: 2, queryMs: QUERY_MS });
    const [found] = await database.query<{ has: boolean }>("SELECT to_regclass('skein.cluster_fleet') IS NOT NULL AS has");
    if (!found!.has && !mayCreate) throw new SkeinError('not-found', `no fleet has run in PostgreSQL at ${database.name}`);
    await migrateControl(database);
    done = await action({ database, halts: await ClusterHaltLog.open(database), json });
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error;
    const kind = error.code === 'invalid-option' ? 'usage' : 'missing';
    done = (await otherwise?.(error)) ?? { kind, what: error.message, details: [], next: 'skein doctor' };
  } finally {
    await database?.close();
  }
  return done === null || typeof done === 'number' ? done : fail(surface, json, done);
}

/** The state directory, if a node has run in it. */
export function nodeHome(flags: Parsed, surface: Surface): string | null {
  const home = homeOf(flags, surface);
  return home.ok && recordPaths(home.value).length > 0 ? home.value : null;
}

/** The key in `file`, else that of the state directory, else a new one. Throws `SkeinError`. */
export function signerOf(file: string | null, flags: Parsed, surface: Surface): Operator {
  const home = homeOf(flags, surface);
  return openSigner(file, home.ok ? home.value : null);
}

/** Brings the state directory up to date also while its node is not running, and runs `use`. Null if it does not follow this cluster. */
export async function withMirror<T>(
  { halts }: Pick<ControlPlane, 'halts'>,
  home: string | null,
  use: (mirror: HaltMirror) => T | Promise<T>,
): Promise<T | null> {
  let mirror: HaltMirror | null = null;
  try {
    mirror = home === null ? null : new HaltMirror(home, halts);
    if (mirror?.isFollowing !== true) return null;
    await mirror.pull();
    return await use(mirror);
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error;
    return null; // nothing starts in a directory whose record cannot be used
  } finally {
    mirror?.close();
  }
}
