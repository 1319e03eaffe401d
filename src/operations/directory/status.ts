/** The status, health and metrics of a state directory. */
import { fetchHostHealth, listHosts, type StoredHost } from '../../platform/stored-hosts.ts';
import { ProblemError, unwrap } from '../../platform/problem.ts';
import { hostAttention, type Health } from '../attention.ts';
import { formatHalt } from '../halt-text.ts';
import { requireHost } from '../host-names.ts';
import { formatSamples, type Metrics, sampleLines } from '../metrics.ts';
import { chosenRun, readRunOrEarlier } from '../run-names.ts';
import type { DirectoryStatus } from '../status.ts';
import type { Directory } from './directory.ts';

const NO_HOSTS: ReturnType<typeof listHosts> = { hosts: [], unreadable: [] };

/**
 * Reads the status of the run or host that `subject` names. Without a subject, it reads the newest
 * run and all hosts.
 */
export async function readStatus(
  directory: Directory,
  subject: string | null,
): Promise<DirectoryStatus> {
  const { home } = directory;
  const runs = await directory.runs();
  const chosen = await chosenRun(runs, subject);
  const listed = subject !== null && chosen.ok ? NO_HOSTS : listHosts(home);
  const hasHosts = listed.hosts.length + listed.unreadable.length > 0;
  const status = {
    kind: 'directory',
    runs,
    run: chosen.ok ? chosen.value : null,
    hosts: null,
    isNamed: subject !== null,
  } as const;
  if (chosen.ok && !hasHosts) return status;
  const read = await runs.halts();
  const halts = read.ok ? read.value : [];
  if (!chosen.ok && !hasHosts) {
    throw new ProblemError({
      ...chosen.problem,
      details: [...chosen.problem.details, ...halts.map(formatHalt)],
    });
  }
  const hosts = subject === null ? listed.hosts : [requireHost(listed.hosts, subject, home)];
  const unreadable = [
    ...(subject === null ? listed.unreadable : []),
    ...(read.ok ? [] : [read.problem.what]),
  ];
  const { inspectHosts } = await import('./hosts.ts');
  return { ...status, hosts: await inspectHosts(home, hosts, unreadable, halts) };
}

export async function readHealth(home: string): Promise<Health> {
  const { hosts, unreadable } = listHosts(home);
  const healths = await Promise.all(hosts.map(fetchHostHealth));
  return {
    attention: hosts.flatMap((host, i) => hostAttention(host, healths[i]!)),
    alerts: hosts.flatMap(({ label }, i) =>
      (healths[i]?.alerts ?? []).map(({ rule, detail }) => ({ subject: label, rule, detail })),
    ),
    unreadable,
  };
}

/**
 * Returns metrics in the Prometheus text format for the run or host that `subject` names, or else
 * for the newest run and all hosts. A host's samples get a `host` label.
 */
export async function readMetrics(directory: Directory, subject: string | null): Promise<Metrics> {
  const { home } = directory;
  const runs = await directory.runs();
  const chosen = await chosenRun(runs, subject);
  const all = subject !== null && chosen.ok ? [] : listHosts(home).hosts;
  const run = chosen.ok || all.length === 0 ? unwrap(chosen) : null;
  const hosts = subject === null || run !== null ? all : [requireHost(all, subject, home)];
  if (run !== null && hosts.length === 0) return { run, text: unwrap(await runs.metrics(run)) };
  const read =
    run === null ? null : unwrap(await readRunOrEarlier(runs, run, (one) => runs.metrics(one)));
  const text = read?.value ?? '';
  const samples = await Promise.all(hosts.map(hostSamples));
  return {
    run: read?.run ?? null,
    hosts: hosts.map(({ label }) => label),
    text: formatSamples([...sampleLines(text), ...samples.flat()]),
  };
}

/** Returns one host's samples. `skein_host_up` is 0 if the host does not answer or has failed. */
async function hostSamples(host: StoredHost): Promise<string[]> {
  const health = await fetchHostHealth(host);
  const label = `host="${host.label.replaceAll(/["\\]/g, '\\$&').replaceAll('\n', '\\n')}"`;
  const up = { metric: 'skein_host_up', labels: '', value: health?.failure === null ? 1 : 0 };
  return [up, ...(health?.measured ?? [])].map(
    ({ metric, labels, value }) =>
      `${metric}{${label}${labels === '' ? '}' : `,${labels.slice(1)}`} ${value ?? 'NaN'}`,
  );
}
