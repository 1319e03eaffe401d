/**
 * What `skein forget` and `skein export` share: they act on one end user, in every fleet unless one
 * is named.
 */
import { basename, dirname } from 'node:path';
import { SkeinError } from '../../../core/kernel/index.ts';
import { recordPaths } from '../../../features/fleet/cluster/node-record.ts';
import type { ServedUsers } from '../../../features/fleet/users/methods.ts';
import { withUsers } from '../../../operations/users.ts';
import { ProblemError, unwrap } from '../../../platform/problem.ts';
import type { Parsed } from '../../shared/flags.ts';
import { resolveHome } from '../../shared/home.ts';
import type { Surface } from '../../shared/surface.ts';
import { readClusterAddress } from '../cluster/address.ts';
import { operate } from '../deployment.ts';

export interface FleetResults<T> {
  readonly user: string;
  readonly fleets: readonly (T & { readonly fleet: string })[];
  /**
   * What could not be reached within each fleet, and the fleets that could not be reached at all.
   */
  readonly unreached: readonly string[];
}

interface FleetResult {
  readonly unreached: readonly string[];
  /** The other fleets that the result covers, and that need not be asked. */
  readonly called?: readonly { readonly fleet: string }[];
}

export async function inEachFleet<T extends FleetResult>(
  command: string,
  flags: Parsed,
  surface: Surface,
  act: (users: ServedUsers, user: string) => Promise<T>,
): Promise<FleetResults<T>> {
  const user = flags.text('user')!;
  const cluster = unwrap(readClusterAddress(flags, surface));
  const named = flags.text('fleet');
  const home = unwrap(resolveHome(flags, surface, { create: cluster !== null }));
  const { names, unreadable } =
    named !== null || cluster !== null
      ? { names: [named ?? undefined], unreadable: [] }
      : await fleetsIn(home, flags, surface);
  const fleets: (T & { readonly fleet: string })[] = [];
  const unreached = [...unreadable];
  for (const name of names) {
    try {
      if (fleets.some(({ called = [] }) => called.some(({ fleet }) => fleet === name))) continue;
      const result = await withUsers(home, cluster ?? {}, name, async (users, fleet) => ({
        fleet,
        ...(await act(users, user)),
      }));
      fleets.push(result);
      unreached.push(...result.unreached.map((detail) => `${result.fleet}: ${detail}`));
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error;
      if (names.length === 1) {
        throw new ProblemError({
          kind: 'missing',
          what: error.message,
          next: `skein help ${command}`,
        });
      }
      unreached.push(`${name}: ${error.message}`);
    }
  }
  return { user, fleets, unreached };
}

async function fleetsIn(
  home: string,
  flags: Parsed,
  surface: Surface,
): Promise<{ readonly names: readonly string[]; readonly unreadable: readonly string[] }> {
  const target = { reach: 'directory', subject: null, withoutRuns: true } as const;
  const { flows, unreadable } = await operate(flags, surface, target, (deployment) =>
    deployment.flows(),
  );
  const names = [
    ...new Set([
      ...flows.map(({ name }) => name),
      ...recordPaths(home).map((path) => basename(dirname(path))),
    ]),
  ];
  if (names.length + unreadable.length === 0) {
    throw new ProblemError({
      kind: 'missing',
      what: `there is no fleet in ${home}`,
      next: 'pass --home or --store',
    });
  }
  return { names, unreadable };
}
