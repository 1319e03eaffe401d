/**
 * Applies the limits and the sandbox setting of `skein.yaml` where a program that uses `openRuns`
 * has set none of its own.
 */
import type { Overrides } from '../../features/runs/config/overrides.ts';
import { skeinFile } from '../../features/runs/config/read.ts';
import type { ResumeLimits, RunRequest } from '../../features/runs/types.ts';
import { mergeAllowances, NO_ALLOWANCES } from '../../features/runs/plan/default-limits.ts';
import type { Outcome } from '../../platform/types.ts';
import type { Site } from './run-records.ts';

const NO_FLAGS: Overrides = { words: [], text: () => null, all: () => [], on: () => false };

/** The request's own values take precedence over the file, as flags do. */
export async function withFileSettings(
  site: Site,
  request: RunRequest,
): Promise<Outcome<RunRequest>> {
  if (request.hasFileSettings === true) return { ok: true, value: request };
  const file = await skeinFile(site.repository);
  if (!file.ok) return file;
  const { resolveSettings } = await import('../../features/runs/config/request.ts');
  const settings = resolveSettings(NO_FLAGS, {}, file.value);
  if (!settings.ok) return settings;

  const { agentsMax, attemptsMax, wallTimeMs, costMax, costDayMax, allowances } = settings.value;
  const fromFile = { ...allowances, agents: [...allowances.agents] };
  const {
    all = {},
    each = {},
    agents = [],
  } = mergeAllowances(fromFile, request.allowances ?? NO_ALLOWANCES, null);
  const usesFileBudget = (request.costDayMax ?? null) === null && costDayMax.value !== null;
  return {
    ok: true,
    value: {
      ...request,
      agentsMax: request.agentsMax ?? agentsMax.value,
      checksMax: request.checksMax ?? file.value.limits?.checks ?? null,
      attemptsMax: request.attemptsMax ?? attemptsMax.value,
      wallTimeMs: request.wallTimeMs ?? wallTimeMs.value,
      costMax: request.costMax ?? costMax.value,
      ...(usesFileBudget && { costDayMax: costDayMax.value, costDayFrom: 'skein.yaml' as const }),
      allowances: { all, each, agents },
      scopes: [...new Set([...(request.scopes ?? []), ...(file.value.scopes ?? [])])],
      sandbox: request.sandbox ?? site.sandbox ?? file.value.sandbox?.enabled ?? true,
      hasFileSettings: true,
    },
  };
}

/**
 * The daily budget covers all runs, so each session reads it again. A run has stored the file's
 * other limits.
 */
export async function withFileBudget(
  site: Site,
  limits: ResumeLimits,
): Promise<Outcome<ResumeLimits>> {
  if (limits.costDayFrom !== undefined || (limits.costDayMax ?? null) !== null) {
    return { ok: true, value: limits };
  }
  const file = await skeinFile(site.repository);
  if (!file.ok) return file;
  const usd = file.value.limits?.['cost-day'];
  const costDayMax = usd === undefined ? null : Math.round(usd * 1e6);
  return { ok: true, value: { ...limits, costDayMax, costDayFrom: 'skein.yaml' } };
}
