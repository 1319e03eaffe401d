/**
 * Keeps the report on a change, so that checking the same tree again starts no check and needs no
 * checkout.
 */
import { join } from 'node:path';
import { direct, type Places } from '../../../runtime/embedded/index.ts';
import { checkConditions, queryNodeVersion } from '../checks/io/conditions.ts';
import { textCache, verdictKey } from '../checks/io/verdict-cache.ts';
import { dependencyStamp } from '../workspace/io/environment/languages.ts';
import { VERSION } from '../workspace/io/sandbox-paths.ts';
import type { Snapshot } from './private-repository.ts';
import type { CheckJob, CheckReport } from './types.ts';

const REPEATED =
  'nothing has changed since the last check, so this is its result; --rerun runs the checks again';

export interface ReportCache {
  get(): Promise<CheckReport | null>;
  /** `directories` are those of the checks, which may have dependencies of their own. */
  put(report: CheckReport, directories: readonly string[]): Promise<void>;
}

interface Entry {
  readonly report: CheckReport;
  /** The stamp of the installed dependencies of each directory. */
  readonly stamps: readonly (readonly [directory: string, stamp: string])[];
}

export async function openReportCache(
  places: Places,
  job: CheckJob,
  change: Snapshot,
): Promise<ReportCache> {
  const cache = textCache(places.verdicts);
  // Invalid settings have no key. They are reported when the check is prepared. A review is asked
  // for anew each time.
  const key =
    job.request.reviewer === undefined ? await reportKey(job, change).catch(() => null) : null;
  const usesServices = (job.request.access?.services.length ?? 0) > 0;
  const stampOf = (directory: string): Promise<string> =>
    dependencyStamp(join(job.request.cwd, directory)).catch(() => '');
  return {
    async get() {
      const text = key === null || job.options.rerun === true ? null : await cache.get(key);
      if (text === null) return null;
      const { report, stamps } = JSON.parse(text) as Entry;
      for (const [directory, stamp] of stamps) {
        if ((await stampOf(directory)) !== stamp) return null;
      }
      const verdicts = report.verdicts.map((verdict) => ({ ...verdict, cached: true }));
      const hasFailed = verdicts.some(({ status }) => status !== 'green');
      return {
        ...report,
        ...job.range,
        ranBase: false,
        verdicts,
        notes: hasFailed ? [...report.notes, REPEATED] : report.notes,
      };
    },
    async put(report, directories) {
      if (key === null) return;
      if (!isRepeatable(report, usesServices)) return cache.delete(key);
      const stamps: Entry['stamps'][number][] = [];
      for (const directory of new Set(directories)) {
        if (directory !== '') stamps.push([directory, await stampOf(directory)]);
      }
      await cache.put(key, JSON.stringify({ report, stamps } satisfies Entry));
    },
  };
}

async function reportKey(
  { request, range, options, reproduction, notes }: CheckJob,
  change: Snapshot,
): Promise<string> {
  const { cwd: repository, passEnv, access } = request;
  const nodeVersion = await queryNodeVersion(direct, process.env);
  return verdictKey([
    `report entry of Skein ${VERSION}`,
    JSON.stringify([
      range.base.commit,
      change,
      request,
      notes,
      options.message,
      options.reproductionCommand,
    ]),
    ...reproduction.flatMap(({ path, mode, content }) => [
      path,
      mode,
      Buffer.from(content).toString('base64'),
    ]),
    ...(await checkConditions({ repository, env: process.env, passEnv, access, nodeVersion })),
  ]);
}

/**
 * False if the verdict may have a cause that passes by itself: a check that could not run, a flaky
 * test or a service.
 */
function isRepeatable(
  { verdict, verdicts, flaky, isIncomplete }: CheckReport,
  usesServices: boolean,
): boolean {
  if (isIncomplete) return false;
  if (verdict !== 'rejected') return true;
  return (
    !usesServices &&
    flaky.length === 0 &&
    verdicts.every(({ status }) => status === 'green' || status === 'red')
  );
}
