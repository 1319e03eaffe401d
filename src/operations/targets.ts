/**
 * Classifies the subject of an operation. The result decides whether it runs on the state
 * directory, on a cluster's database or on one fleet of a cluster.
 */
import { storedName } from '../platform/host-address.ts';

export interface Target {
  /**
   * Where the operation runs. `directory`: always in the local state directory. `database`: on
   * every fleet of a cluster. `fleet`: on one fleet of a cluster.
   */
  readonly reach: 'directory' | 'database' | 'fleet';
  /** The name that the user gave, such as a run number or a fleet name. */
  readonly subject: string | null;
  /** The fleet to use. Default: the only one. */
  readonly fleet?: string | null;
  /** If true, the operation fails unless `fleet` is in a cluster. */
  readonly requiresCluster?: boolean;
  /** The operation needs no runs, so git is not started. */
  readonly withoutRuns?: boolean;
}

/** The target for a run, a mesh, a fleet or one of its partitions, as in `skein status`. */
export function hostTarget(subject: string | null): Target {
  const isLocal = /^(?:(?:skein\/)?[1-9]\d{0,8}$|mesh$|(?:run|sector|cluster|agent)\/)/.test(
    subject ?? '',
  );
  const fleet = subject?.replace(/^(?:host\/flow|fleet|flow)\//, '').split('/')[0] ?? null;
  return { reach: isLocal ? 'directory' : 'fleet', subject, fleet };
}

/**
 * The target for a halt scope. Runs and meshes are local, because each state directory numbers its
 * own.
 */
export function haltTarget(scope: string): Target {
  return {
    reach: /^(?:run|mesh|sector|cluster)(?:\/|$)/.test(scope) ? 'directory' : 'database',
    subject: scope,
  };
}

/**
 * The target for a ledger. Those of runs, meshes, policies and hosts other than flows are never in
 * a cluster.
 */
export function ledgerTarget(subject: string | null): Target {
  const isLocal = /^(?:(?:run\/)?\d+$|policy$|mesh\/|host\/(?!flow\/))/.test(
    storedName(subject ?? ''),
  );
  return { reach: isLocal ? 'directory' : 'fleet', subject };
}

/** The target for a task, a halt or a message, as in `skein explain`. */
export function explainTarget(subject: string, run: string | null): Target {
  return {
    reach: subject.startsWith('halt/') || run !== null ? 'directory' : 'fleet',
    subject: run ?? subject,
  };
}
