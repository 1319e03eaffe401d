/**
 * Reads the fleets and flows of a state directory for its `Deployment`: their state, logs, messages
 * and approvals.
 */
import {
  readApprovals,
  openSigners,
} from '../../features/fleet/engine/approvals/approval-store.ts';
import { decideCanary, readFlows } from '../../features/fleet/engine/inspection/inspect.ts';
import { listHosts } from '../../platform/stored-hosts.ts';
import { readDecisions } from '../../platform/host-decisions.ts';
import { ProblemError } from '../../platform/problem.ts';
import type { FlowLogs, Flows, StoredFleet } from '../deployment.ts';
import { findHost, unknownHost } from '../host-names.ts';
import type { StoredApprovals } from '../types.ts';
import type { Directory } from './directory.ts';

export function openFlows(home: string): Flows {
  return { ...readFlows(home), decide: (...what) => decideCanary(home, ...what) };
}

/**
 * Opens the ledgers of the fleet or flow named `subject`, or of all if it is null. Returns null if
 * `subject` names no host and the caller should look among the runs instead: if there are runs, or
 * no flows.
 */
export async function openLogs(
  { home, runs }: Directory,
  subject: string | null,
): Promise<FlowLogs | null> {
  const { hosts } = listHosts(home);
  const all = hosts.filter(({ realm }) => realm === 'flow');
  const named = subject === null ? null : findHost(hosts, subject);
  if (named !== null && !all.includes(named)) {
    throw new ProblemError({
      kind: 'usage',
      what: `${named.label} is not a fleet or flow, so it has no logs`,
      next: 'skein explain MESSAGE',
    });
  }
  if (named === null && (all.length === 0 || (await (await runs()).list()).length > 0)) return null;
  if (named === null && subject !== null) throw unknownHost(all, subject, home);
  const flows = readFlows(home).flows.flatMap((flow) => {
    const host = findHost(named === null ? all : [named], `flow/${flow.name}`);
    return host === null ? [] : [{ flow, store: host.store }];
  });
  return {
    ledgers: flows.map(({ flow, store }) => ({
      fleet: flow.name,
      read: async (...range) => readDecisions(store, ...range),
    })),
    agents: flows.flatMap(({ flow }) => flow.status.agents.map(({ name }) => name)),
    unreadable: [],
  };
}

export async function openStoredFleet(home: string, name: string): Promise<StoredFleet | null> {
  const { embeddedOverview, embeddedSource, embeddedVitals, readOutline } =
    await import('../../features/fleet/index.ts');
  const source = embeddedSource(home, name);
  const outline = source && (await readOutline(source));
  return (
    source &&
    outline && {
      source,
      outline,
      overview: () => embeddedOverview(home, source, outline),
      vitals: (isRunning) => embeddedVitals(home, name, isRunning),
      async changeSchedule(request) {
        const { actInRunningFleet, actInStoppedFleet, connectIfRunning } =
          await import('../../features/fleet/index.ts');
        const connection = await connectIfRunning(home, name);
        if (connection === null) return actInStoppedFleet(home, name, outline, request);
        return actInRunningFleet(connection, request);
      },
    }
  );
}

export function openApprovals({ home, moved }: Directory): StoredApprovals {
  const { flows, unreadable } = readApprovals(home);
  return {
    flows: flows.filter(({ name }) => !moved.includes(name)),
    unreadable,
    signers: async () => () => openSigners(home),
  };
}
