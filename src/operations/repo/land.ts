/** Delivers the work of a run: to the checked-out branch, or as a pull request. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { work } from '../../core/contracts/index.ts';
import { messageOf } from '../../core/kernel/index.ts';
import { refuse } from '../../platform/problem.ts';
import type { Outcome } from '../../platform/types.ts';
import type {
  LandOptions,
  LandReport,
  PublishOptions,
  PullRequest,
  ResolveOptions,
  TaskPullRequest,
} from '../../features/run/types.ts';
import type { Resolver } from '../../features/run/delivery/resolve-conflicts.ts';
import { type Site, storedRun } from './run-records.ts';

// A host that is starting or closing owns the store, but does not listen.
const RECORD_TRIES = 150;
const RECORD_RETRY_MS = 200;

export async function land(
  site: Site,
  run: string,
  tasks: readonly string[],
  options: LandOptions = {},
): Promise<Outcome<LandReport>> {
  const stored = await storedRun(site, run);
  if (!stored.ok) return stored;
  const { landRun } = await import('../../features/run/delivery/land-run.ts');
  const { by = '', dryRun = false } = options;
  const resolve = resolverFor(site, run, options);
  if (by === '' || dryRun) return landRun(site, stored.value.view, tasks, options, resolve);
  if (stored.value.reading.owner === null && stored.value.view.run.endedAt === null)
    return refuse('refused', `run ${run} was interrupted, so its ledger cannot record a landing`, [], `skein resume ${run}`);
  const landed = await landRun(site, stored.value.view, tasks, options, resolve);
  if (!landed.ok || landed.value.how === 'already there') return landed;
  const { branch, from, to, notes = [] } = landed.value;
  const failure = await record(site, { run, by, branch, from, to }).catch(messageOf);
  if (failure === null) return landed;
  return { ok: true, value: { ...landed.value, notes: [...notes, `the ledger may not have this landing: ${failure}`] } };
}

/** Tells the run's host, or opens the run for it. Returns why that failed, or null. */
async function record(site: Site, delivery: work.Delivery): Promise<string | null> {
  const { personOf, sendSigned } = await import('../../features/run/delivery/signed-commands.ts');
  const named = { ...delivery, by: await personOf(site.repository, delivery.by) };
  for (let tries = 0; tries < RECORD_TRIES; tries++) {
    const stored = await storedRun(site, delivery.run);
    if (!stored.ok) return stored.problem.what;
    const { view, reading } = stored.value;
    if (reading.owner === null) {
      if (view.run.endedAt === null) return 'the run was interrupted';
      const live = await (await import('./run-start.ts')).reopenRun(site, view, { kind: 'delivery', delivery: named });
      return live.ok ? live.value.ended.then(() => null) : live.problem.what;
    }
    const reply = await sendSigned(site.places, 'delivery', named);
    if (reply.kind === 'answer') return reply.answer.ok ? null : reply.answer.detail;
    if (reply.kind === 'no-answer') return reply.detail;
    await sleep(RECORD_RETRY_MS);
  }
  return "the run's host does not listen";
}

export async function publish(
  site: Site,
  run: string,
  text: { readonly title: string; readonly body: string } | null,
  options: PublishOptions = {},
): Promise<Outcome<PullRequest>> {
  const stored = await storedRun(site, run);
  if (!stored.ok) return stored;
  const { publishRun } = await import('../../features/run/delivery/publish-run.ts');
  return publishRun(site, stored.value.view, text, options, resolverFor(site, run, options));
}

export async function publishTasks(
  site: Site,
  run: string,
  tasks: readonly string[],
  options: PublishOptions = {},
): Promise<Outcome<readonly TaskPullRequest[]>> {
  const stored = await storedRun(site, run);
  if (!stored.ok) return stored;
  const publishing = await import('../../features/run/delivery/publish-tasks.ts');
  return publishing.publishTasks(site, stored.value.view, tasks, options, resolverFor(site, run, options));
}

function resolverFor(site: Site, run: string, options: ResolveOptions): Resolver | undefined {
  if (options.resolve !== true) return undefined;
  // Loaded at the first conflict, because most landings have none.
  return async (...request) => (await (await import('./run-start.ts')).resolver(site, run, options))(...request);
}
