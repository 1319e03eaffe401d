/** What an operation is about. That decides whether it may run on a cluster, and on how much of one. */
import { storedName } from '../platform/host-address.ts';

export interface Target {
  /** `directory`: never a cluster. `database`: every fleet of a cluster. `fleet`: one of them. */
  readonly reach: 'directory' | 'database' | 'fleet';
  /** The user's word for it, which may name a run. */
  readonly subject: string | null;
  /** Default: the only one. */
  readonly fleet?: string | null;
  /** It is an error if `fleet` is not in a cluster. */
  readonly requiresCluster?: boolean;
  /** The operation needs no runs, so git is not started. */
  readonly withoutRuns?: boolean;
}

/** A run, a mesh, a fleet or one of its partitions, as in `skein status`. */
export function hostTarget(subject: string | null): Target {
  const isLocal = /^(?:(?:skein\/)?[1-9]\d{0,8}$|mesh$|(?:run|sector|cluster|agent)\/)/.test(subject ?? '');
  const fleet = subject?.replace(/^(?:host\/flow|fleet|flow)\//, '').split('/')[0] ?? null;
  return { reach: isLocal ? 'directory' : 'fleet', subject, fleet };
}

/** Runs and meshes are numbered by each state directory for itself. */
export function haltTarget(scope: string): Target {
  return { reach: /^(?:run|mesh|sector|cluster)(?:\/|$)/.test(scope) ? 'directory' : 'database', subject: scope };
}

/** The ledgers of runs, meshes, policies and hosts other than flows are never in a cluster. */
export function ledgerTarget(subject: string | null): Target {
  const isLocal = /^(?:(?:run\/)?\d+$|policy$|mesh\/|host\/(?!flow\/))/.test(storedName(subject ?? ''));
  return { reach: isLocal ? 'directory' : 'fleet', subject };
}

/** A task, a halt or a message, as in `skein explain`. */
export function explainTarget(subject: string, run: string | null): Target {
  return { reach: subject.startsWith('halt/') || run !== null ? 'directory' : 'fleet', subject: run ?? subject };
}
