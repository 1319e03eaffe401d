/**
 * A state directory as a `Deployment`. Each part is loaded on use, because `status`, `verify` and
 * `halt` must start quickly.
 */
import { existsSync, readdirSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import { locateHome } from '../../platform/home-location.ts';
import { ProblemError, unwrap } from '../../platform/problem.ts';
import type { DirectoryDeployment } from '../deployment.ts';
import type { Location } from '../location.ts';
import type { Runs } from '../repo/index.ts';
import { isFinderFile } from '../../runtime/embedded/paths.ts';
import type { Directory } from './directory.ts';
import { directoryHalts } from './halts.ts';

export function directoryDeployment(
  location: Location,
  home: string,
  { runs, moved = [] }: { readonly runs?: Runs; readonly moved?: readonly string[] } = {},
): DirectoryDeployment {
  const openRuns = async (): Promise<Runs> =>
    runs ?? unwrap(await location.openRepository(location.cwd, { home }));
  const directory: Directory = { location, home, moved, runs: openRuns };
  const status = () => import('./status.ts');
  const flows = () => import('./flows.ts');
  const history = () => import('./history.ts');
  return {
    kind: 'directory',
    home,
    runs: openRuns,
    halts: directoryHalts(directory),
    status: async (subject) => (await status()).readStatus(directory, subject),
    health: async () => (await status()).readHealth(home),
    metrics: async (subject) => (await status()).readMetrics(directory, subject),
    spending: async (range) =>
      (await import('../spending-sources.ts')).directorySpending(home, moved, range),
    flows: async () => (await flows()).openFlows(home),
    flowLogs: async (subject) => (await flows()).openLogs(directory, subject),
    fleet: async (name) => (await flows()).openStoredFleet(home, name),
    approvals: async () => (await flows()).openApprovals(directory),
    deadLetters: async (query) => (await import('./dead-letters.ts')).openLetters(directory, query),
    ledgers: async () => (await import('../ledger/sources.ts')).localLedgers(home),
    verify: async (request) => (await history()).verify(directory, request),
    keepCheckpoints: async (text) =>
      (await import('../ledger/saved-checkpoints.ts')).keepLocalCheckpoints(home, text),
    prove: async (ledger, index) => (await history()).prove(directory, ledger, index),
    explain: async (subject, run) => (await history()).explain(await openRuns(), subject, run),
    postmortem: async (subject, period) =>
      unwrap(
        await (
          await import('../ledger/postmortem/local.ts')
        ).localPostmortem(home, subject, period),
      ),
    prune: async (request) =>
      unwrap(await (await import('../ledger/prune.ts')).pruneHosts({ ...request, home })),
    async withPolicy(use) {
      const { PolicyFiles } = await import('../../platform/policy/state.ts');
      return use({ files: new PolicyFiles(home), share: async () => null });
    },
    async backUp(options) {
      const { backUp } = await import('../backup/backup.ts');
      return unwrap(await backUp((await openRuns()).repository, { ...options, home }));
    },
    async restore(options) {
      // A restore replaces the whole directory, so refuse a directory that is not empty and is not
      // a state directory.
      const isUsed =
        existsSync(home) && statSync(home).isDirectory() && !readdirSync(home).every(isFinderFile);
      const existing = isUsed ? locateHome({ ...location, create: false }) : null;
      if (existing?.ok === false) {
        throw new ProblemError({
          ...existing.problem,
          next: 'name a directory that is empty or does not exist yet',
        });
      }
      const { restore } = await import('../backup/restore.ts');
      const restored = unwrap(await restore(dirname(home), { ...options, home }));
      if (restored.checked !== undefined) return restored;
      const fleets = restored.ledgers.flatMap(
        ({ name }) => /^host\/flow\/(.+)$/.exec(name)?.[1] ?? [],
      );
      // End users whose data was erased after the backup must be erased again in the restored
      // fleets.
      const unerased =
        fleets.length === 0
          ? []
          : await (await import('../users.ts')).repeatErasuresIn(home, fleets);
      return unerased.length === 0 ? restored : { ...restored, unerased };
    },
  };
}
