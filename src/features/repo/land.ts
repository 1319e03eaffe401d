/** Delivers the work of a run: to the checked-out branch, or as a pull request. */
import type { Outcome } from '../../platform/types.ts';
import type { LandOptions, LandReport, PublishOptions, PullRequest } from '../run/types.ts';
import { type Site, storedRun } from './run-records.ts';

export async function land(
  site: Site,
  run: string,
  tasks: readonly string[],
  options: LandOptions = {},
): Promise<Outcome<LandReport>> {
  const stored = await storedRun(site, run);
  if (!stored.ok) return stored;
  const { landRun } = await import('../run/delivery/land-run.ts');
  return landRun(site, stored.value.view, tasks, options);
}

export async function publish(
  site: Site,
  run: string,
  text: { readonly title: string; readonly body: string },
  options: PublishOptions = {},
): Promise<Outcome<PullRequest>> {
  const stored = await storedRun(site, run);
  if (!stored.ok) return stored;
  const { publishRun } = await import('../run/delivery/publish-run.ts');
  return publishRun(site, stored.value.view, text, options);
}
