/** Decides whether an operating command is about a cluster, and runs it there. The cluster's code is loaded only then. */
import { basename, dirname } from 'node:path';
import { recordPaths } from '../../../features/fleet/cluster/home.ts';
import { type Parsed, usage } from '../../shared/flags.ts';
import { homeOf } from '../../shared/home.ts';
import { type ExitCode, fail, type Surface, wantsJson } from '../../shared/surface.ts';
import { clusterAddress } from '../cluster/link.ts';

/** Null if the command is about the state directory after all. */
type ClusterVerb = (flags: Parsed, surface: Surface) => Promise<ExitCode | null>;

const halts = () => import('../cluster/halt.ts');
const resumes = () => import('../cluster/halt-resume.ts');
const approvals = () => import('../cluster/approvals.ts');
const views = () => import('../cluster/status-views.ts');

/** These cover every fleet of the database. */
const OF_DATABASE: Readonly<Record<string, ClusterVerb>> = {
  halt: async (flags, surface) =>
    flags.on('list')
      ? (await halts()).list(flags, surface)
      : (await halts()).order(flags.on('kill') ? 'KILLED' : 'HALTED', flags, surface),
  reduce: async (flags, surface) => (await halts()).order('REDUCING', flags, surface),
  freeze: async (flags, surface) => (await halts()).order('FROZEN', flags, surface),
  thaw: async (flags, surface) => (await resumes()).thaw(flags, surface),
  resume: async (flags, surface) => (await resumes()).resume(flags, surface),
  operators: async (flags, surface) => (await resumes()).operators(flags, surface),
  policy: async (flags, surface) => (await import('../cluster/policy.ts')).policy(flags, surface),
};

const OF_FLEET: Readonly<Record<string, ClusterVerb>> = {
  status: async (flags, surface) => (await import('../cluster/status.ts')).status(flags, surface),
  review: async (flags, surface) => (await approvals()).approvals(null, flags, surface),
  approve: async (flags, surface) => (await approvals()).approvals('approve', flags, surface),
  reject: async (flags, surface) => (await approvals()).approvals('reject', flags, surface),
  dlq: async (flags, surface) => (await import('../cluster/dlq.ts')).dlq(flags, surface),
  flow: async (flags, surface) => (await views()).flow(flags, surface),
  metrics: async (flags, surface) => (await views()).metrics(flags, surface),
  logs: async (flags, surface) => (await views()).logs(flags, surface),
};

const RUN_OR_MESH = /^(?:(?:skein\/)?[1-9]\d{0,8}$|mesh$|(?:run|sector|cluster|agent)\/)/;

/** Null if the command is to run on the state directory. */
export async function runInCluster(name: string, flags: Parsed, surface: Surface): Promise<ExitCode | null> {
  const json = wantsJson(surface, flags.on('json'));
  if (flags.on('local'))
    return flags.text('store') === null
      ? null
      : fail(surface, json, usage('--local excludes --store', 'pass one of them').problem);
  const isOfDatabase = Object.hasOwn(OF_DATABASE, name);
  const subject = isOfDatabase ? null : subjectOf(name, flags);
  if (subject !== null && RUN_OR_MESH.test(subject)) return null;
  const named = subject?.replace(/^(?:host\/flow|fleet|flow)\//, '').split('/')[0];
  const fleet = isOfDatabase ? anyFleetHere(flags, surface) : (flags.text('fleet') ?? named ?? null);
  const withFleet: Parsed = { ...flags, text: (flag) => (flag === 'fleet' ? fleet : flags.text(flag)) };
  const address = clusterAddress(withFleet, surface);
  if (!address.ok) return fail(surface, json, address.problem);
  if (address.value !== null) return (OF_DATABASE[name] ?? OF_FLEET[name])!(withFleet, surface);
  if (flags.text('fleet') === null) return null;
  return fail(
    surface,
    json,
    usage(`this is not the home of a node of the fleet ${fleet}`, 'pass --store, or leave out --fleet').problem,
  );
}

/** The word that names a fleet, a partition or a run. */
function subjectOf(name: string, flags: Parsed): string | null {
  if (name === 'dlq') return flags.text('run');
  return ['status', 'metrics', 'logs', 'flow'].includes(name) ? (flags.words[name === 'flow' ? 1 : 0] ?? null) : null;
}

/** The nodes of one home have the same database, so any of them leads to it. */
function anyFleetHere(flags: Parsed, surface: Surface): string | null {
  const home = homeOf(flags, surface);
  const paths = home.ok ? recordPaths(home.value) : [];
  return paths.length > 1 ? basename(dirname(paths[0]!)) : null;
}
